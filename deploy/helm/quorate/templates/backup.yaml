{{- if .Values.backup.volume }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  labels: &labels
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: {{ .Release.Name | quote }}
    app.kubernetes.io/component: backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels: *labels
        spec:
          {{- include "quorate.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "quorate.container" . | nindent 14 }}
              command:
                - quorate
                - backup
                - create
                # A backup directory belongs to one cluster.
                - /backups/{{ .Release.Namespace }}/{{ .Release.Name }}
                - --keep={{ int .Values.backup.keep }}
              resources: {{ toJson .Values.backup.resources }}
              env:
                - name: QUORATE_SERVER
                  value: {{ include "quorate.addresses" . | quote }}
                {{- if .Values.secure }}
                - name: QUORATE_CREDENTIALS
                  value: /credentials/backup.json
                {{- end }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: tmp, mountPath: /tmp}
                {{- if .Values.secure }}
                - {name: credentials, mountPath: /credentials, readOnly: true}
                {{- end }}
          volumes:
            - name: backups
              {{- toYaml .Values.backup.volume | nindent 14 }}
            - name: tmp
              emptyDir: {}
            {{- if .Values.secure }}
            - name: credentials
              secret:
                secretName: {{ .Release.Name }}-backup
            {{- end }}
{{- end }}
