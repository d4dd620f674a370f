# The Service for clients has only the pods that are ready.
apiVersion: v1
kind: Service
metadata: {name: {{ .Release.Name }}-clients}
spec:
  selector: {app: {{ .Release.Name }}}
  ports:
    {{- range $name, $port := merge (dict) (.Values.ports | default dict) (dict "netconf" 8300) }}
    {{- if lt (int $port) 1 }}
    {{- fail (printf "ports.%s must be a number" $name) }}
    {{- end }}
    - {name: {{ quote $name }}, port: {{ int $port }}{{ if eq $name "netconf" }}, targetPort: 8300{{ end }}}
    {{- end }}
---
# This Service gives the members their names.
apiVersion: v1
kind: Service
metadata: {name: {{ .Release.Name }}}
spec:
  clusterIP: None
  # No pod is ready before the seeds have found each other.
  publishNotReadyAddresses: true
  selector: {app: {{ .Release.Name }}}
  ports:
    - {name: members, port: 8830}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ .Release.Name }}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ .Release.Name }}}}
