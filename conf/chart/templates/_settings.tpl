{{- define "quorate.memoryMib" -}}
{{- $limit := toString (dig "limits" "memory" "" (.Values.resources | default dict)) -}}
{{- if not (regexMatch "^[0-9.]+[MG]i$" $limit) -}}
{{- fail "resources.limits.memory must be in Mi or Gi, such as 512Mi" -}}
{{- end -}}
{{- mulf (regexFind "[0-9.]+" $limit) (ternary 1024 1 (hasSuffix "Gi" $limit)) | int -}}
{{- end -}}

{{- define "quorate.settings" -}}
{{- $name := .Release.Name -}}
yang-dirs = ["/etc/quorate-models"]
modules = {{ toJson (.Values.models.modules | default list) }}
features = {{ toJson (.Values.models.features | default list) }}
memory-mib = {{ include "quorate.memoryMib" . }}
monitor.listen = "0.0.0.0:8831"
datastores.candidate-scope = "cluster"

[cluster]
seeds = [{{ range until 3 }}"{{ $name }}-{{ . }}.{{ $name }}:8830", {{ end }}]
secret-file = "secret"
{{- range .Values.users }}

[[users]]
{{- range $key, $value := . }}
{{ toJson $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{ end -}}
