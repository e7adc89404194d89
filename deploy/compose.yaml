# Three members on one host, for Compose 2 or later. docs/setup/containers.md says how to build the image and to make the secret.
name: blockraft

x-member: &member
  image: localhost/blockraft
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 60s
  # Docker's default log has no size limit, and shares a disk with the volumes.
  logging: {driver: local, options: {max-size: 20m, max-file: "5"}}
  secrets: [cluster]
  # Add your settings here. A blockraft.toml on the volume is deleted when its member is replaced.
  environment: &environment
    BLOCKRAFT_MEMBERS: node-1=node-1:4001,node-2=node-2:4001,node-3=node-3:4001
    BLOCKRAFT_SECRET_FILE: /run/secrets/cluster
    BLOCKRAFT_DATA: /data
    BLOCKRAFT_CLIENT: /data/client
    # Every request needs a token, but travels unencrypted. compose.tls.yaml turns on TLS.
    BLOCKRAFT_HTTP_ALLOW_PLAINTEXT: "true"
    BLOCKRAFT_HTTP_API: 0.0.0.0:5001
    BLOCKRAFT_HTTP_GATEWAY: 0.0.0.0:8080
  healthcheck:
    test: [CMD, curl, --fail, --silent, "http://127.0.0.1:5001/ready"]
    interval: 10s
    start_period: 60s

services:
  node-1:
    <<: *member
    command: [serve, --name, node-1]
    environment:
      <<: *environment
      BLOCKRAFT_HTTP_GATEWAY_URL: http://127.0.0.1:8080
    volumes: ["node-1:/data"]
    ports: ["127.0.0.1:5001:5001", "127.0.0.1:8080:8080"]
  node-2:
    <<: *member
    command: [serve, --name, node-2]
    environment:
      <<: *environment
      BLOCKRAFT_HTTP_GATEWAY_URL: http://127.0.0.1:8081
    volumes: ["node-2:/data"]
    ports: ["127.0.0.1:5002:5001", "127.0.0.1:8081:8080"]
  node-3:
    <<: *member
    command: [serve, --name, node-3]
    environment:
      <<: *environment
      BLOCKRAFT_HTTP_GATEWAY_URL: http://127.0.0.1:8082
    volumes: ["node-3:/data"]
    ports: ["127.0.0.1:5003:5001", "127.0.0.1:8082:8080"]

volumes:
  node-1:
  node-2:
  node-3:

secrets:
  cluster:
    file: secrets/cluster
