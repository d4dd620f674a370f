{{- define "quorate.memoryMib" -}}
{{- $limit := toString (dig "limits" "memory" "" (.Values.resources | default dict)) -}}
{{- if not (regexMatch "^[0-9.]+[MG]i$" $limit) -}}
{{- fail "resources.limits.memory must be in Mi or Gi, such as 512Mi" -}}
{{- end -}}
{{- mulf (regexFind "[0-9.]+" $limit) (ternary 1024 1 (hasSuffix "Gi" $limit)) | int -}}
{{- end -}}

{{/* Prints a value in TOML, on one line. toToml would turn integers into floats. */}}
{{- define "quorate.toml" -}}
{{- if kindIs "map" . -}}
{{- $pairs := list -}}
{{- range $key, $value := . -}}
{{- if not (kindIs "invalid" $value) -}}
{{- $pairs = append $pairs (printf "%s = %s" (toJson $key) (include "quorate.toml" $value)) -}}
{{- end -}}
{{- end -}}
{{- printf "{%s}" (join ", " $pairs) -}}
{{- else if kindIs "slice" . -}}
{{- $items := list -}}
{{- range . -}}
{{- $items = append $items (include "quorate.toml" .) -}}
{{- end -}}
{{- printf "[%s]" (join ", " $items) -}}
{{- else -}}
{{- toJson . -}}
{{- end -}}
{{- end -}}

{{- define "quorate.settings" -}}
{{- range $table := list "monitor" "cluster" "ssh" -}}
{{- if hasKey (get ($.Values.settings | default dict) $table | default dict) "listen" -}}
{{- fail (printf "settings.%s.listen cannot change, because the probes and the Services have fixed ports" $table) -}}
{{- end -}}
{{- end -}}
{{- $seeds := list -}}
{{- range until 3 -}}
{{- $seeds = append $seeds (printf "%s-%d.%s:8830" $.Release.Name . $.Release.Name) -}}
{{- end -}}
{{- $own := dict
  "yang-dirs" (list "/etc/quorate-models")
  "modules" (.Values.models.modules | default list)
  "features" (.Values.models.features | default list)
  "memory-mib" (include "quorate.memoryMib" . | int)
  "monitor" (dict "listen" "0.0.0.0:8831")
  "datastores" (dict "candidate-scope" "cluster")
  "cluster" (dict "seeds" $seeds "secret-file" "secret")
  "users" (.Values.users | default list)
-}}
{{- range $key, $value := mergeOverwrite $own (deepCopy (.Values.settings | default dict)) }}
{{- if not (kindIs "invalid" $value) }}
{{ toJson $key }} = {{ include "quorate.toml" $value }}
{{- end }}
{{- end }}
{{ end -}}

{{/* Each content has a name of its own, so that an upgrade does not change the files of running pods. */}}
{{- define "quorate.settingsName" -}}
{{ .Release.Name }}-settings-{{ include "quorate.settings" . | sha256sum | trunc 10 }}
{{- end -}}

{{- define "quorate.modelsName" -}}
{{ .Release.Name }}-models-{{ toJson .Values.models.files | sha256sum | trunc 10 }}
{{- end -}}

{{/* The key of a file in the ConfigMap, which must not contain "@". */}}
{{- define "quorate.modelKey" -}}
{{ trimSuffix ".yang" . | replace "@" "_at_" }}.yang
{{- end -}}

{{/* Pods of earlier revisions still need their files, so Helm must not delete these. */}}
{{- define "quorate.keptFiles" -}}
labels: {quorate/files-of: {{ quote .Release.Name }}}
annotations: {helm.sh/resource-policy: keep}
{{- end -}}
