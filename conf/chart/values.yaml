# `tools/image` builds it.
image: quorate:x86_64

# The first three pods vote, and further ones are learners.
replicas: 3

models:
  # The modules to implement, and their features, as in the settings of the agent.
  modules: [ietf-interfaces, iana-if-type]
  features: []
  # The texts of your modules, by their names. Beyond 1 MiB, add them to /usr/share/quorate/yang in the image.
  files: {}

# The tables [[users]] of the settings. They are stored in a Secret.
users: []
# - name: ann
#   admin: true
#   authorized-keys: ["ssh-ed25519 AAAA..."]

# The memory limit, in Mi or Gi, is also the budget of the agent.
resources:
  requests: {cpu: 100m}
  limits: {memory: 512Mi}
storage: 1Gi

# A container beside each agent, with any fields of Kubernetes. QUORATE_SOCKET names its socket.
application:
  image: ""
  resources:
    limits: {memory: 256Mi}

# A Secret whose key `secret` has at least 32 random characters. By default, the chart creates one.
existingSecret: ""
