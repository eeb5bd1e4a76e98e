{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  {{- include "quorate.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 4222}{{ if .Values.kafka }}, {port: 9092}{{ end }}]
      from:
        - podSelector:
            matchLabels: {{- include "quorate.nodeLabels" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "quorate.backupLabels" . | nindent 14 }}
        {{- if (.Values.journal).url }}
        - podSelector:
            matchLabels: {{- include "quorate.journalLabels" . | nindent 14 }}
        {{- end }}
        {{- include "quorate.entries" .Values.networkPolicy.clientsFrom | indent 8 }}
    {{- /* A rule with an empty `from` would admit everybody. Probes need no rule, because they come from the machine. */}}
    {{- with .Values.networkPolicy.httpFrom }}
    - ports: [{port: 8222}]
      from: {{ toJson . }}
    {{- end }}
{{- end }}
