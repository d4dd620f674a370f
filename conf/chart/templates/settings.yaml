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
{{- $settings := dict "kind" "Secret" "suffix" "settings" "name" (include "quorate.settingsName" .) }}
{{- $_ := set $settings "bytes" (include "quorate.settings" . | len) }}
{{- include "quorate.earlierFiles" (set (set $settings "bytesMax" 102400) "top" .) }}
{{- $models := dict "kind" "ConfigMap" "suffix" "models" "name" (include "quorate.modelsName" .) }}
{{- $_ := set $models "bytes" (toJson .Values.models.files | len) }}
{{- include "quorate.earlierFiles" (set (set $models "bytesMax" 819200) "top" .) }}
{{- if not .Values.existingSecret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace .Release.Name }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  annotations:
    {{- include "quorate.keep" . | nindent 4 }}
data:
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $existing }}
{{- end }}
