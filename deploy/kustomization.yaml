# kubernetes.yaml with TLS. docs/setup/containers.md says how to provide the Secret `blockraft-tls`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kubernetes.yaml]
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: blockraft
      spec:
        template:
          spec:
            containers:
              - name: blockraft
                env:
                  - { name: BLOCKRAFT_HTTP_CERTIFICATE, value: /tls/tls.crt }
                  - { name: BLOCKRAFT_HTTP_KEY, value: /tls/tls.key }
                  - { name: BLOCKRAFT_HTTP_ALLOW_PLAINTEXT, value: "false" }
                  - { name: BLOCKRAFT_HTTP_INSECURE, value: "false" }
                  # With this setting, a member refuses to start if BLOCKRAFT_HTTP_INSECURE becomes true.
                  - { name: BLOCKRAFT_HTTP_TOKENS_ON_LOOPBACK, value: "true" }
                startupProbe:
                  httpGet: { scheme: HTTPS }
                livenessProbe:
                  httpGet: { scheme: HTTPS }
                readinessProbe:
                  httpGet: { scheme: HTTPS }
                volumeMounts:
                  - { name: tls, mountPath: /tls, readOnly: true }
            volumes:
              - name: tls
                # 0440 in octal. A member refuses a key with the default mode, which everybody may read.
                secret: { secretName: blockraft-tls, defaultMode: 288 }
