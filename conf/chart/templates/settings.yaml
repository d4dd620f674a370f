apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.settingsName" . }}
  {{- include "quorate.keptFiles" . | nindent 2 }}
data:
  quorate.toml: {{ include "quorate.settings" . | b64enc }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.modelsName" . }}
  {{- include "quorate.keptFiles" . | nindent 2 }}
data:
  {{- range $module, $text := .Values.models.files }}
  {{- /* --set-file takes the dot of a file name for a separator. */}}
  {{ include "quorate.modelKey" $module }}: {{ if kindIs "map" $text }}{{ toJson $text.yang }}{{ else }}{{ toJson $text }}{{ end }}
  {{- end }}
{{- /* The pods of version 0.1.6 have their files under fixed names. */}}
{{- range $kind, $suffix := dict "Secret" "settings" "ConfigMap" "models" }}
{{- with lookup "v1" $kind $.Release.Namespace (printf "%s-%s" $.Release.Name $suffix) }}
{{- if eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name }}
---
apiVersion: v1
kind: {{ $kind }}
metadata:
  name: {{ .metadata.name }}
  {{- include "quorate.keptFiles" $ | nindent 2 }}
data: {{ toJson (.data | default dict) }}
{{- end }}
{{- end }}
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
