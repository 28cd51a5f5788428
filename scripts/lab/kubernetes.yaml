# Three replicas. Push the image that the Containerfile makes to your registry, and name it below.
#
#   kubectl create secret generic quartet --from-literal=secret=$(quartet client secret --first)
#   kubectl apply -f scripts/lab/kubernetes.yaml
#   kubectl exec quartet-0 -- quartet client status
#
# To add a fourth replica, run these two side by side; the first waits for the new pod:
#
#   kubectl exec quartet-0 -- quartet client member add quartet-3 quartet-3.quartet:7411 --http quartet-3.quartet:8411 --yes
#   kubectl scale statefulset quartet --replicas 4
#
# To remove it, wait until the first command has succeeded. Kubernetes keeps the claim, and a later pod would refuse
# to start on the directory of a removed replica. If that has happened, delete both the claim and the pod.
#
#   kubectl exec quartet-0 -- quartet client member remove quartet-3 --yes
#   kubectl scale statefulset quartet --replicas 3
#   kubectl delete pvc data-quartet-3
apiVersion: v1
kind: ConfigMap
metadata: { name: quartet }
data:
  cluster.toml: |
    cluster = "quartet"
    default_keyspace = "main"
    keyspace.main = { keys = "text", partitioner = "consistent-hash", replication = 3, default_level = "QUORUM" }
    keyspace.ledger = { keys = "text", mode = "strong", replication = 3 }
    settings.tls = "required"
    [[replica]]
    id = "quartet-0"
    address = "quartet-0.quartet:7411"
    http = "quartet-0.quartet:8411"
    # The names of the Service, for the certificates of all replicas. Write your namespace in place of default.
    http_hosts = ["quartet", "quartet.default", "quartet.default.svc", "quartet.default.svc.cluster.local"]
    [[replica]]
    id = "quartet-1"
    address = "quartet-1.quartet:7411"
    http = "quartet-1.quartet:8411"
    [[replica]]
    id = "quartet-2"
    address = "quartet-2.quartet:7411"
    http = "quartet-2.quartet:8411"
---
apiVersion: v1
kind: Service
metadata: { name: quartet }
spec:
  clusterIP: None
  # The replicas must find each other to become ready.
  publishNotReadyAddresses: true
  selector: { app: quartet }
  ports: [{ name: wire, port: 7411 }, { name: http, port: 8411 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: quartet }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: quartet } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: quartet }
spec:
  serviceName: quartet
  replicas: 3
  # The first start needs all three at once.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: quartet } }
  template:
    metadata: { labels: { app: quartet } }
    spec:
      securityContext:
        runAsNonRoot: true
        fsGroup: 7411
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                labelSelector: { matchLabels: { app: quartet } }
                topologyKey: kubernetes.io/hostname
      containers:
        - name: quartet
          image: registry.example/quartet
          command: [quartet, replica, --id, $(POD), --data, /data/$(POD)]
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: QUARTET_LISTEN, value: 0.0.0.0 }
            - { name: QUARTET_SECRET_FILE, value: /run/quartet/secret }
          startupProbe: { httpGet: { path: /healthz, port: 8411 }, periodSeconds: 2, failureThreshold: 300 }
          livenessProbe: { httpGet: { path: /healthz, port: 8411 }, timeoutSeconds: 5 }
          # A new pod has a new address. A rolling restart must wait until DNS has given it to the other pods.
          readinessProbe: { httpGet: { path: /readyz/reachable, port: 8411 } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/quartet }
            - { name: secret, mountPath: /run/quartet }
      volumes:
        - { name: config, configMap: { name: quartet } }
        - { name: secret, secret: { secretName: quartet, defaultMode: 0440 } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
