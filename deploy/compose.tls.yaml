# TLS for compose.yaml. docs/setup/containers.md says how to apply this file.
x-tls: &tls
  environment: &environment
    BLOCKRAFT_HTTP_CERTIFICATE: /tls/tls.crt
    BLOCKRAFT_HTTP_KEY: /tls/tls.key
    BLOCKRAFT_HTTP_ALLOW_PLAINTEXT: "false"
    BLOCKRAFT_HTTP_INSECURE: "false"
    # With this setting, a member refuses to start if BLOCKRAFT_HTTP_INSECURE becomes true.
    BLOCKRAFT_HTTP_TOKENS_ON_LOOPBACK: "true"
  # The whole folder, since the mount of a single file would miss a renewed certificate.
  volumes: ["./secrets/tls:/tls:ro"]
  healthcheck:
    # The certificate isn't for 127.0.0.1, and the check sends no secret.
    test: [CMD, curl, --fail, --silent, --insecure, "https://127.0.0.1:5001/ready"]

# In the gateway URLs, replace `localhost` with the name in your certificate.
services:
  node-1:
    <<: *tls
    environment:
      <<: *environment
      BLOCKRAFT_HTTP_GATEWAY_URL: https://localhost:8080
  node-2:
    <<: *tls
    environment:
      <<: *environment
      BLOCKRAFT_HTTP_GATEWAY_URL: https://localhost:8081
  node-3:
    <<: *tls
    environment:
      <<: *environment
      BLOCKRAFT_HTTP_GATEWAY_URL: https://localhost:8082
