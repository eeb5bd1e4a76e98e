{{- if .Values.backup.volume }}
{{- $backup := .Values.backup }}
{{- $secretName := include "quorate.backupSecret" . }}
{{- $variables := dict "QUORATE_SERVER" (include "quorate.addresses" .) }}
{{- if $secretName }}
{{- $_ := set $variables "QUORATE_CREDENTIALS" "/credentials/backup.json" }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  {{- include "quorate.metadata" (dict "root" . "component" "backup") | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      {{- include "quorate.metadata" (dict "root" . "component" "backup") | nindent 6 }}
    spec:
      backoffLimit: 2
      # The deadline also ends a job whose pod cannot start, which would otherwise block all later jobs.
      activeDeadlineSeconds: {{ int ($backup.deadlineSeconds | default 21600) }}
      template:
        metadata:
          {{- include "quorate.metadata" (dict "root" . "component" "backup" "isPod" true "labels" $backup.podLabels "annotations" $backup.podAnnotations) | nindent 10 }}
        spec:
          {{- include "quorate.pod" . | nindent 10 }}
          {{- include "quorate.scheduling" $backup | indent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "quorate.container" . | nindent 14 }}
              command:
                - sh
                - -c
                {{- if eq (toString $backup.verify) "false" }}
                - exec quorate backup create "$@"
                {{- else }}
                - quorate backup create "$@" && exec quorate backup verify "$1"
                {{- end }}
                - backup
                # A backup directory belongs to one cluster.
                - /backups/{{ .Release.Namespace }}/{{ .Release.Name }}
                - --keep={{ int $backup.keep }}
                {{- range $backup.extraArgs }}
                - {{ quote . }}
                {{- end }}
              resources: {{ toJson $backup.resources }}
              env:
                {{- include "quorate.variables" (dict "variables" $variables "values" $backup) | indent 16 }}
              envFrom: {{ toJson ($backup.envFrom | default list) }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: tmp, mountPath: /tmp}
                {{- if $secretName }}
                - {name: credentials, mountPath: /credentials, readOnly: true}
                {{- end }}
                {{- include "quorate.entries" $backup.extraVolumeMounts | indent 16 }}
          volumes:
            - name: backups
              {{- toYaml $backup.volume | nindent 14 }}
            - name: tmp
              emptyDir: {}
            {{- if $secretName }}
            - name: credentials
              secret:
                secretName: {{ quote $secretName }}
            {{- end }}
            {{- include "quorate.entries" $backup.extraVolumes | indent 12 }}
{{- end }}
