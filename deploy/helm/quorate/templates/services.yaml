# Gives each pod its name. The nodes must find each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  {{- include "quorate.metadata" (dict "root" .) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.nodeLabels" . | nindent 4 }}
  ports:
    - {name: nats, port: 4222, targetPort: nats}
    - {name: http, port: 8222, targetPort: http}
    {{- if .Values.kafka }}
    - {name: kafka, port: 9092, targetPort: kafka}
    {{- end }}
---
# Leads a client to any ready node, which tells it the names of the others.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  {{- include "quorate.metadata" (dict "root" . "annotations" .Values.serviceAnnotations) | nindent 2 }}
spec:
  selector: {{- include "quorate.nodeLabels" . | nindent 4 }}
  ports:
    - {name: nats, port: 4222, targetPort: nats}
    {{- if .Values.kafka }}
    - {name: kafka, port: 9092, targetPort: kafka}
    {{- end }}
