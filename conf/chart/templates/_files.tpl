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

{{/* The annotations with which neither Helm nor Argo CD deletes an object. */}}
{{- define "quorate.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false
argocd.argoproj.io/compare-options: IgnoreExtraneous
{{- end -}}

{{/* Pods of this revision still need their files during the next one. */}}
{{- define "quorate.keptFiles" -}}
labels: {quorate/files-of: {{ quote .Release.Name }}}
annotations:
  {{- include "quorate.keep" . | nindent 2 }}
{{- end -}}

{{/* Prints the names of the Secrets and ConfigMaps in the spec of a pod, each after a space. */}}
{{- define "quorate.filesOfSpec" -}}
{{- range dig "volumes" list . -}}
  {{- print " " (dig "configMap" "name" "" .) -}}
  {{- range dig "projected" "sources" list . -}}
    {{- print " " (dig "secret" "name" "" .) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/*
Prints the files of earlier revisions. The argument has the top context, a kind, its suffix, the name
and the size of the present object, and the bytes for all objects of this kind.

Helm returns to a revision only if each of its objects is either in the present revision, or does not
exist. So a file that a pod uses stays in the release. A file that no pod uses stays once more without
its protection, so that the next upgrade deletes it. A rollback then creates it again.

A release must fit into 768 KiB after compression. The two objects that a return to the last good
revision needs may take 4 MiB, as far as YANG compresses: those of the first pod, which a rollout
reaches last, and those that the same revision has inherited.
*/}}
{{- define "quorate.earlierFiles" -}}
{{- $release := .top.Release -}}
{{- $live := lookup "apps/v1" "StatefulSet" $release.Namespace $release.Name -}}

{{- $ofPods := list -}}
{{- range until (max (dig "status" "replicas" 0 $live) (dig "spec" "replicas" 0 $live) | int) -}}
  {{- with lookup "v1" "Pod" $release.Namespace (printf "%s-%d" $release.Name .) -}}
    {{- $ofPods = append $ofPods (include "quorate.filesOfSpec" .spec | splitList " ") -}}
  {{- end -}}
{{- end -}}
{{- $ofTemplate := include "quorate.filesOfSpec" (dig "spec" "template" "spec" dict $live) | splitList " " -}}
{{- $ofFirstPod := first $ofPods | default $ofTemplate -}}
{{- $inUse := $ofTemplate -}}
{{- range $ofPods -}}
  {{- $inUse = concat $inUse . -}}
{{- end -}}

{{- /* A range takes the keys in their order. */ -}}
{{- $ranked := dict -}}
{{- $pattern := printf "^%s-%s-[0-9a-f]{10}$" (regexQuoteMeta $release.Name) .suffix -}}
{{- range (lookup "v1" .kind $release.Namespace "").items -}}
  {{- $name := .metadata.name -}}
  {{- $annotations := .metadata.annotations | default dict -}}
  {{- $isOurs := and (regexMatch $pattern $name) (eq (get $annotations "meta.helm.sh/release-name") $release.Name) -}}
  {{- $isKept := hasKey $annotations "helm.sh/resource-policy" -}}
  {{- if and $isOurs (ne $name $.name) (or $isKept (has $name $inUse)) -}}
    {{- $rank := 4 -}}
    {{- if has $name $ofFirstPod -}}{{- $rank = 1 -}}
    {{- else if has $name $inUse -}}{{- $rank = 3 -}}
    {{- else if hasKey $annotations "quorate/inherited" -}}{{- $rank = 2 -}}
    {{- end -}}
    {{- $_ := set $ranked (printf "%d %s %s" $rank .metadata.creationTimestamp $name) . -}}
  {{- end -}}
{{- end -}}

{{- /* The values hold the present content a second time. */ -}}
{{- $bytes := mul 2 .bytes -}}
{{- $place := 0 -}}
{{- range $key, $object := $ranked -}}
  {{- $place = add1 $place -}}
  {{- $data := toJson ($object.data | default dict) -}}
  {{- $isNeeded := and (le $place 2) (not (hasPrefix "4" $key)) -}}
  {{- $fits := le (add $bytes (len $data)) (ternary 4194304 $.bytesMax $isNeeded | int64) -}}
  {{- if or $fits (not (hasKey $object.metadata.annotations "helm.sh/resource-policy")) -}}
    {{- $bytes = add $bytes (len $data) }}
---
apiVersion: v1
kind: {{ $.kind }}
metadata:
  name: {{ $object.metadata.name }}
  labels: {quorate/files-of: {{ quote $release.Name }}}
  {{- if or (has $object.metadata.name $inUse) (empty $ofPods) }}
  annotations:
    quorate/inherited: "true"
    {{- include "quorate.keep" $ | nindent 4 }}
  {{- end }}
data: {{ $data }}
  {{- end -}}
{{- end -}}
{{- end -}}
