{{- $account := (.Values.bucket).serviceAccount | default dict }}
{{- if and (or (.Values.journal).url (.Values.restore).url) (not $account.name) }}
# The identity with which pods use the bucket. It has no rights in Kubernetes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "quorate.bucketAccount" . }}
  {{- include "quorate.metadata" (dict "root" . "component" "journal" "annotations" $account.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
