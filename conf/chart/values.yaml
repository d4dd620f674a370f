# `tools/image` builds it.
image: localhost/quorate:0.2.0

# The first three pods vote, and further ones are learners.
replicas: 3

models:
  # The modules to implement, and their features, as in the settings of the agent.
  modules: [ietf-interfaces, iana-if-type]
  features: []
  # The texts of your modules, by their names, such as acme or acme@2024-01-01.
  # Beyond 1 MiB, add them to /usr/share/quorate/yang in the image.
  files: {}

# The tables [[users]] of the settings. They are stored in a Secret.
users: []
# - name: ann
#   admin: true
#   authorized-keys: ["ssh-ed25519 AAAA..."]

# Further settings of the agent, in the structure of quorate.toml. They override those of the chart.
settings: {}
#   http: {listen: "0.0.0.0:9339"}   # RESTCONF, gNMI and the web page
#   monitor: {listen: "[::]:8831"}   # pods with IPv6: the probes and SSH then answer on both families
#   applications:
#     required: [{name: driver, paths: ["/acme-unit:unit"]}]

# Further ports of the Service for clients.
ports: {}
#   gnmi: 9339

# Your own Secrets, such as certificates. Their keys become files beside the settings.
secrets: []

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

# An upgrade is refused while it would end the majority. Its error has the value for a repair.
repair: ""
