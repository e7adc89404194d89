# Three members. docs/setup/containers.md says how to provide the image and the Secret `blockraft`.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: blockraft
spec:
  replicas: 3
  serviceName: blockraft-members
  # No member is ready before the others run.
  podManagementPolicy: Parallel
  # With Parallel, Kubernetes may ignore this in a rolling update. docs/setup/containers.md uses `partition` instead.
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: blockraft }
  template:
    metadata:
      labels: { app.kubernetes.io/name: blockraft }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Covers the shutdown delay, `drain_timeout_seconds` (20 by default), and about 30 seconds to stop the node.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        # Two members on one host would fail together. Remove this rule for a trial on fewer than three hosts.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: blockraft }
      containers:
        - name: blockraft
          image: localhost/blockraft
          imagePullPolicy: IfNotPresent
          args: [serve]
          # Add your settings here. A blockraft.toml on the volume is deleted when its member is replaced.
          env:
            - name: BLOCKRAFT_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: BLOCKRAFT_MEMBERS
              value: >-
                blockraft-0=blockraft-0.blockraft-members:4001,
                blockraft-1=blockraft-1.blockraft-members:4001,
                blockraft-2=blockraft-2.blockraft-members:4001
            - { name: BLOCKRAFT_SECRET_FILE, value: /etc/blockraft/cluster }
            - { name: BLOCKRAFT_DATA, value: /data }
            - { name: BLOCKRAFT_CLIENT, value: /data/client }
            # Every request needs a token, but travels unencrypted. kustomization.yaml turns on TLS.
            - { name: BLOCKRAFT_HTTP_ALLOW_PLAINTEXT, value: "true" }
            - { name: BLOCKRAFT_HTTP_API, value: "0.0.0.0:5001" }
            - { name: BLOCKRAFT_HTTP_GATEWAY, value: "0.0.0.0:8080" }
            # Without a memory limit, the default would follow the host's memory instead of the request below.
            - { name: BLOCKRAFT_TRANSFER_MEMORY_BYTES, value: "268435456" }
            # Services and load balancers keep sending requests for a moment after a pod starts to terminate.
            - { name: BLOCKRAFT_SHUTDOWN_DELAY_SECONDS, value: "5" }
          ports:
            - { name: quic, containerPort: 4001, protocol: UDP }
            - { name: api, containerPort: 5001 }
            - { name: gateway, containerPort: 8080 }
          # A member serves no HTTP while it waits on an empty volume or opens its stores, so it gets a day.
          startupProbe:
            httpGet: { path: /health, port: api }
            periodSeconds: 5
            failureThreshold: 17280
          livenessProbe:
            httpGet: { path: /health, port: api }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: api }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: 500m, memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /etc/blockraft, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secret
          secret: { secretName: blockraft }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
---
# The members' host names, which must resolve before the members are ready.
apiVersion: v1
kind: Service
metadata:
  name: blockraft-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: blockraft }
  ports:
    - { name: quic, port: 4001, protocol: UDP }
---
apiVersion: v1
kind: Service
metadata:
  name: blockraft
spec:
  selector: { app.kubernetes.io/name: blockraft }
  ports:
    - { name: api, port: 5001 }
    - { name: gateway, port: 8080 }
---
# Also reaches members that aren't ready, so reads and metrics work without a quorum. Such a member may miss takedowns.
apiVersion: v1
kind: Service
metadata:
  name: blockraft-all
spec:
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: blockraft }
  ports:
    - { name: api, port: 5001 }
    - { name: gateway, port: 8080 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: blockraft
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: blockraft }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: blockraft
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: blockraft }
  policyTypes: [Ingress]
  ingress:
    # Members and native clients need certificates of the cluster.
    - ports:
        - { port: 4001, protocol: UDP }
    - from:
        - podSelector:
            matchLabels: { blockraft-client: "true" }
        # In other namespaces, both the namespace and the pod need the label.
        - namespaceSelector:
            matchLabels: { blockraft-client: "true" }
          podSelector:
            matchLabels: { blockraft-client: "true" }
      ports:
        - { port: 5001 }
        - { port: 8080 }
