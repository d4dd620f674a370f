{{/*
Checks the types of the settings in `table`, whose keys follow `path`, and corrects them where the meaning is
clear. YAML reads off, no, on and yes as booleans, and digits as a number. Prints each unknown key after a space.
*/}}
{{- define "quorate.checkSettings" -}}
{{- range $key, $value := .table -}}
  {{- $path := print $.path $key -}}
  {{- $shown := print $.shown $key -}}
  {{- $type := get $.types $path -}}
  {{- $inner := dict "types" $.types "path" (print $path ".") "shown" (print $shown ".") -}}
  {{- if kindIs "invalid" $value -}}
    {{- /* A table whose last key is commented out must not remove the chart's own keys. */ -}}
    {{- if eq $type "table" -}}
      {{- $_ := unset $.table $key -}}
    {{- end -}}
  {{- else if and (empty $value) (ne $.shown "settings.") (has $path (list "users" "modules" "features")) -}}
  {{- else if not $type -}}
    {{- print " " $shown -}}
  {{- else if eq $type "table" -}}
    {{- range ternary $value (list $value) (kindIs "slice" $value) -}}
      {{- if not (kindIs "map" .) -}}
        {{- fail (printf "%s needs further keys, and cannot be %s" $shown (toJson .)) -}}
      {{- end -}}
      {{- include "quorate.checkSettings" (set $inner "table" .) -}}
    {{- end -}}
  {{- else if and (kindIs "bool" $value) (ne $type "boolean") -}}
    {{- if or $value (ne $type "text or off") -}}
      {{- fail (printf "%s cannot be %t. If you have written a word such as on or no, put it in quotes" $shown $value) -}}
    {{- end -}}
    {{- $_ := set $.table $key "off" -}}
  {{- else if and (hasPrefix "text" $type) (has (kindOf $value) (list "float64" "int64")) -}}
    {{- fail (printf "%s is a text: put it in quotes, or use --set-string" $shown) -}}
  {{- else if and (eq $type "boolean") (has (toString $value) (list "true" "false")) -}}
    {{- $_ := set $.table $key (eq (toString $value) "true") -}}
  {{- else if and (eq $type "boolean") (ne (toString $value) "mirror") -}}
    {{- fail (printf "%s must be true or false" $shown) -}}
  {{- else if and (eq $type "number") (kindIs "string" $value) (regexMatch "^[0-9]+$" (toString $value)) -}}
    {{- $_ := set $.table $key (atoi $value) -}}
  {{- else if and (eq $type "list") (not (kindIs "slice" $value)) -}}
    {{- fail (printf "%s must be a list in brackets" $shown) -}}
  {{- else if eq $type "list" -}}
    {{- range $value -}}
      {{- if not (kindIs "string" .) -}}
        {{- fail (printf "%s is a list of texts: put %s in quotes" $shown (toJson .)) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Does the same for the keys `users` and `settings` of `values`, and for the lists under `models`. */}}
{{- define "quorate.checkValues" -}}
{{- $check := dict "types" (.top.Files.Get "settings.yaml" | fromYaml) "path" "" -}}
{{- include "quorate.checkSettings" (merge (dict "shown" "models." "table" (pick .values.models "modules" "features")) $check) -}}
{{- include "quorate.checkSettings" (merge (dict "shown" "" "table" (pick .values "users")) $check) -}}
{{- $_ := set $check "shown" "settings." -}}
{{- include "quorate.checkSettings" (set $check "table" (.values.settings | default dict)) -}}
{{- end -}}

{{/* Prints a warning for each key that is probably mistyped. Such values still install. */}}
{{- define "quorate.warnings" -}}
{{- $ignored := omit .Values "image" "replicas" "models" "users" "settings" "ports" "secrets" "resources" "storage" "application" "existingSecret" "repair" "global" | keys -}}
{{- range omit .Values.models "modules" "features" "files" | keys -}}
  {{- $ignored = append $ignored (print "models." .) -}}
{{- end -}}
{{- range sortAlpha $ignored }}
Warning: the chart does not know the value {{ toJson . }}, and ignores it.
{{- end -}}

{{- range include "quorate.checkValues" (dict "top" . "values" (deepCopy .Values)) | splitList " " | compact | uniq }}
Warning: version {{ $.Chart.Version }} of the agent does not know {{ toJson . }}, and does not start with it.
{{- end -}}
{{- end -}}
