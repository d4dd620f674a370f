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

{{/* Prints the address on which the pods listen by default. One [::] in the values holds for all ports. */}}
{{- define "quorate.anyAddress" -}}
{{- $any := "0.0.0.0" -}}
{{- range $name, $port := dict "cluster" 8830 "monitor" 8831 "ssh" 8300 -}}
  {{- $table := get ($.Values.settings | default dict) $name -}}
  {{- if and (kindIs "map" $table) (hasKey (ternary $table dict (kindIs "map" $table)) "listen") -}}
    {{- if eq (toString $table.listen) (print "[::]:" $port) -}}
      {{- $any = "[::]" -}}
    {{- else if ne (toString $table.listen) (print "0.0.0.0:" $port) -}}
      {{- fail (printf "settings.%s.listen cannot change, because the probes and the Services have fixed ports. For IPv6, it can be \"[::]:%d\"" $name $port) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $any -}}
{{- end -}}

{{- define "quorate.settings" -}}
{{- $values := deepCopy .Values -}}
{{- $_ := include "quorate.checkValues" (dict "top" . "values" $values) -}}
{{- $any := include "quorate.anyAddress" . -}}
{{- $seeds := list -}}
{{- range until 3 -}}
{{- $seeds = append $seeds (printf "%s-%d.%s:8830" $.Release.Name . $.Release.Name) -}}
{{- end -}}
{{- $own := dict
  "yang-dirs" (list "/etc/quorate-models")
  "modules" (.Values.models.modules | default list)
  "features" (.Values.models.features | default list)
  "memory-mib" (include "quorate.memoryMib" . | int)
  "monitor" (dict "listen" (print $any ":8831"))
  "ssh" (dict "listen" (print $any ":8300"))
  "cluster" (dict "seeds" $seeds "secret-file" "secret")
  "users" ($values.users | default list)
-}}
{{- $datastores := get ($values.settings | default dict) "datastores" | default dict -}}
{{- if ne (get $datastores "candidate" | toString) "false" -}}
{{- $_ := set $own "datastores" (dict "candidate-scope" "cluster") -}}
{{- end -}}
{{- range $key, $value := mergeOverwrite $own ($values.settings | default dict) }}
{{- if not (kindIs "invalid" $value) }}
{{ toJson $key }} = {{ include "quorate.toml" $value }}
{{- end }}
{{- end }}
{{ end -}}
