# Three voters, and any number of learners. src/docs/seeds.md has the commands.
x-node: &node
  image: localhost/quorate:0.2.0
  restart: unless-stopped
  secrets: [secret]
  configs: [{source: settings, target: /etc/quorate/quorate.toml}]
  healthcheck:
    test: [CMD, /usr/bin/quorate, health]
    interval: 5s

services:
  n1:
    <<: *node
    hostname: n1
    ports: ["127.0.0.1:8301:8300"]
    volumes: ["n1:/var/lib/quorate"]
  n2:
    <<: *node
    hostname: n2
    ports: ["127.0.0.1:8302:8300"]
    volumes: ["n2:/var/lib/quorate"]
  n3:
    <<: *node
    hostname: n3
    ports: ["127.0.0.1:8303:8300"]
    volumes: ["n3:/var/lib/quorate"]
  learner:
    <<: *node
    scale: 0

volumes: {n1: {}, n2: {}, n3: {}}

secrets:
  secret: {environment: CLUSTER_SECRET}

configs:
  settings:
    content: |
      yang-dirs = ["/usr/share/quorate/yang"]
      modules = ["ietf-interfaces", "iana-if-type"]
      datastores.candidate-scope = "cluster"
      [cluster]
      seeds = ["n1:8830", "n2:8830", "n3:8830"]
      secret-file = "/run/secrets/secret"
