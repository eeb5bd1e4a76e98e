{{- if (.Values.serviceMonitor).enabled }}
{{- $monitor := .Values.serviceMonitor }}
{{- $secretName := $monitor.secretName | default (.Values.secure | ternary (printf "%s-metrics" .Release.Name) "") }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  {{- include "quorate.metadata" (dict "root" . "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "quorate.nodeLabels" . | nindent 6 }}
  endpoints:
    # Only the headless service has this port, and it also lists the pods that are not ready.
    - port: http
      interval: {{ $monitor.interval | default "15s" | quote }}
      {{- if .Values.secure }}
      scheme: https
      tlsConfig:
        ca:
          secret: {name: {{ quote $secretName }}, key: ca.pem}
        # Prometheus connects to the pod's IP address, which is not in the certificate.
        serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc
      {{- end }}
      {{- if $secretName }}
      authorization:
        credentials: {name: {{ quote $secretName }}, key: token}
      {{- end }}
      # The alert rules and the dashboard need a job for each cluster, and an instance that outlasts a restart.
      relabelings:
        - {action: replace, targetLabel: job, replacement: quorate-{{ .Release.Namespace }}-{{ .Release.Name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
