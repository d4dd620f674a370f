{{/* The digest of all that the pods depend on. */}}
{{- define "quorate.podChecksum" -}}
{{- print .Chart.Version (toJson (omit .Values "replicas" "ports" "repair")) | sha256sum -}}
{{- end -}}

{{/*
Prints the name of the pod that this upgrade repairs, if the other pods must stay as they are.

With the policy Parallel, a rollout begins at the last pod, even if another one is not ready. If that
is the first or the second voter, the cluster would lose its majority. Then the upgrade fails, unless
it is meant to repair that pod. Without a majority, there is nothing to protect.
*/}}
{{- define "quorate.repairedPod" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
{{- $unready := dict -}}
{{- range until (ternary 3 0 (not (empty $live))) -}}
  {{- $name := printf "%s-%d" $.Release.Name . -}}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace $name -}}
  {{- $isReady := false -}}
  {{- range dig "status" "conditions" list $pod -}}
    {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) -}}
  {{- end -}}
  {{- if or (not $isReady) (dig "metadata" "deletionTimestamp" "" $pod) -}}
    {{- $_ := set $unready $name (dig "metadata" "uid" $name $pod) -}}
  {{- end -}}
{{- end -}}

{{- $isSame := eq (dig "spec" "template" "metadata" "annotations" "checksum/settings" "" $live) (include "quorate.podChecksum" .) -}}
{{- $isHeld := eq (dig "spec" "updateStrategy" "type" "" $live) "OnDelete" -}}
{{- $isAtRisk := and (eq (len $unready) 1) (not (hasKey $unready (printf "%s-2" .Release.Name))) -}}
{{- if and $isAtRisk (or $isHeld (not $isSame)) -}}
  {{- range $name, $uid := $unready -}}
    {{- if ne (toString $.Values.repair) $uid -}}
      {{- fail (printf "the pod %s is not ready, so a rollout would end the majority. Wait for it. If this upgrade repairs it, add --set repair=%s" $name $uid) -}}
    {{- end -}}
    {{- $name -}}
  {{- end -}}
{{- end -}}
{{- end -}}
