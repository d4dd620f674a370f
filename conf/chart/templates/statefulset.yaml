{{- if lt (int .Values.replicas) 3 }}
{{- fail "replicas must be at least 3, because the first three pods vote" }}
{{- end }}
{{- if not (and .Values.image (kindIs "string" .Values.image)) }}
{{- fail "image must be one text with the repository and the tag, such as registry.example.net/quorate:1" }}
{{- end }}
{{- if not .Values.storage }}
{{- fail "storage must be a size, such as 1Gi" }}
{{- end }}
{{- $ssh := get (.Values.settings | default dict) "ssh" | default dict }}
{{- $restricted := dict "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) }}
{{- range include "quorate.warnings" . | splitList "\n" | compact }}
# {{ . }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ .Release.Name }}}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  {{- if include "quorate.repairedPod" . }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  selector: {matchLabels: {app: {{ .Release.Name }}}}
  template:
    metadata:
      labels: {app: {{ .Release.Name }}}
      annotations:
        # A change restarts the pods.
        checksum/settings: {{ include "quorate.podChecksum" . | quote }}
    spec:
      # Otherwise, services would set variables that begin with QUORATE_.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        # The agent trusts an application under its own account.
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
        fsGroup: 65532
        # With the default policy, each start would open the files of the agent to the group.
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: {{ .Release.Name }}}}
      containers:
        - name: quorate
          image: {{ quote .Values.image }}
          securityContext: {{ toJson $restricted }}
          resources: {{ toJson .Values.resources }}
          env:
            - {name: QUORATE_NODE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: QUORATE_ADVERTISE, value: "$(QUORATE_NODE_NAME).{{ .Release.Name }}:8830"}
            # The value of the image would override the settings.
            - {name: QUORATE_SSH, value: {{ $ssh.listen | default (print (include "quorate.anyAddress" .) ":8300") | quote }}}
          livenessProbe: {httpGet: {path: /livez, port: 8831}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: 8831}, timeoutSeconds: 5}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: settings, mountPath: /etc/quorate}
            - {name: models, mountPath: /etc/quorate-models}
            - {name: sockets, mountPath: /run}
        {{- if .Values.application.image }}
        {{- $application := merge (deepCopy .Values.application) (dict "name" "application" "securityContext" $restricted) }}
        {{- $socket := dict "name" "QUORATE_SOCKET" "value" "/agent/quorate/applications.sock" }}
        {{- $mount := dict "name" "sockets" "mountPath" "/agent" }}
        {{- $_ := set $application "env" (prepend ($application.env | default list) $socket) }}
        {{- $_ := set $application "volumeMounts" (append ($application.volumeMounts | default list) $mount) }}
        - {{ toJson $application }}
        {{- end }}
      volumes:
        - name: settings
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "quorate.settingsName" . }}}
              - secret: {name: {{ .Values.existingSecret | default .Release.Name | quote }}}
              {{- range .Values.secrets }}
              - secret: {name: {{ quote . }}}
              {{- end }}
        - name: models
          configMap:
            name: {{ include "quorate.modelsName" . }}
            {{- with .Values.models.files }}
            items:
              {{- range $module, $_ := . }}
              - key: {{ include "quorate.modelKey" $module }}
                path: {{ trimSuffix ".yang" $module }}.yang
              {{- end }}
            {{- end }}
        - {name: sockets, emptyDir: {}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: {{ .Values.storage }}}}}
