# The first three pods vote, and further ones are learners. src/docs/seeds.md has the commands.
# The Service for clients has only the pods that are ready.
apiVersion: v1
kind: Service
metadata: {name: quorate-clients}
spec:
  selector: {app: quorate}
  ports:
    - {name: netconf, port: 8300}
---
# This Service gives the members their names.
apiVersion: v1
kind: Service
metadata: {name: quorate}
spec:
  clusterIP: None
  # No pod is ready before the seeds have found each other.
  publishNotReadyAddresses: true
  selector: {app: quorate}
  ports:
    - {name: members, port: 8830}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: quorate}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: quorate}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: quorate}
spec:
  serviceName: quorate
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: quorate}}
  template:
    metadata: {labels: {app: quorate}}
    spec:
      # Otherwise, services would set variables that begin with QUORATE_.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
        fsGroup: 65532
        # With the default policy, each start would open the files of the agent to the group.
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: quorate}}
      containers:
        - name: quorate
          image: localhost/quorate:0.2.0
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 100m}, limits: {memory: 512Mi}}
          env:
            - {name: QUORATE_NODE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: QUORATE_ADVERTISE, value: "$(QUORATE_NODE_NAME).quorate:8830"}
          livenessProbe: {httpGet: {path: /livez, port: 8831}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: 8831}, timeoutSeconds: 5}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: settings, mountPath: /etc/quorate}
      volumes:
        - name: settings
          projected: {defaultMode: 0440, sources: [{configMap: {name: quorate}}, {secret: {name: quorate}}]}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: quorate}
data:
  quorate.toml: |
    yang-dirs = ["/usr/share/quorate/yang"]
    modules = ["ietf-interfaces", "iana-if-type"]
    memory-mib = 512
    # If the pods have IPv6, listen on [::] here, and give them QUORATE_SSH=[::]:8300.
    monitor.listen = "0.0.0.0:8831"
    datastores.candidate-scope = "cluster"
    [cluster]
    seeds = ["quorate-0.quorate:8830", "quorate-1.quorate:8830", "quorate-2.quorate:8830"]
    secret-file = "secret"
