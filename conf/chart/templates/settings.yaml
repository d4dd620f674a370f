apiVersion: v1
kind: Secret
metadata: {name: {{ .Release.Name }}-settings}
data:
  quorate.toml: {{ include "quorate.settings" . | b64enc }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }}-models}
data:
  {{- range $module, $text := .Values.models.files }}
  {{ trimSuffix ".yang" $module }}.yang: {{ toJson $text }}
  {{- end }}
{{- if not .Values.existingSecret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace .Release.Name }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  annotations: {helm.sh/resource-policy: keep}
data:
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $existing }}
{{- end }}
