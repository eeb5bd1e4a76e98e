{{- if (.Values.journal).url }}
{{- $journal := .Values.journal }}
{{- if eq (trimSuffix "/" $journal.url) (trimSuffix "/" ((.Values.restore).url | default "")) }}
{{- fail "`journal.url` and `restore.url` must differ, because a restored cluster needs a prefix of its own" }}
{{- end }}
{{- $secretName := $journal.secretName | default (include "quorate.backupSecret" .) }}
{{- $variables := include "quorate.bucketVariables" . | fromYaml }}
{{- $_ := set $variables "QUORATE_SERVER" (include "quorate.addresses" .) }}
{{- if $secretName }}
{{- $_ := set $variables "QUORATE_CREDENTIALS" "/credentials/backup.json" }}
{{- end }}
# The command exits with 1 after five minutes without progress, and Kubernetes then starts it again.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-journal
  {{- include "quorate.metadata" (dict "root" . "component" "journal") | nindent 2 }}
spec:
  replicas: 1
  # Two commands at once would do no harm, but would upload everything twice.
  strategy:
    type: Recreate
  selector:
    matchLabels: {{- include "quorate.journalLabels" . | nindent 6 }}
  template:
    metadata:
      {{- include "quorate.metadata" (dict "root" . "component" "journal" "isPod" true "labels" $journal.podLabels "annotations" $journal.podAnnotations) | nindent 6 }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      {{- include "quorate.scheduling" $journal | indent 6 }}
      serviceAccountName: {{ include "quorate.bucketAccount" . | quote }}
      # After SIGTERM, the command takes up to 25 seconds to store a last restore point.
      terminationGracePeriodSeconds: 40
      containers:
        - name: journal
          {{- include "quorate.container" . | nindent 10 }}
          command:
            - quorate
            - backup
            - create
            - {{ quote $journal.url }}
            - {{ printf "--every=%v" ($journal.every | default "5s") | quote }}
            - {{ printf "--keep=%v" ($journal.keep | default "14d") | quote }}
            {{- range $journal.extraArgs }}
            - {{ quote . }}
            {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson ($journal.resources | default dict) }}
          env:
            {{- include "quorate.variables" (dict "variables" $variables "values" $journal) | indent 12 }}
          envFrom: {{ include "quorate.bucketSources" (dict "root" . "values" $journal) }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if $secretName }}
            - {name: credentials, mountPath: /credentials, readOnly: true}
            {{- end }}
            {{- include "quorate.entries" $journal.extraVolumeMounts | indent 12 }}
      volumes:
        # The command fits its files to the free space of this volume, and could not see a `sizeLimit`.
        - name: tmp
          emptyDir: {}
        {{- if $secretName }}
        - name: credentials
          secret:
            secretName: {{ quote $secretName }}
        {{- end }}
        {{- include "quorate.entries" $journal.extraVolumes | indent 8 }}
{{- end }}
