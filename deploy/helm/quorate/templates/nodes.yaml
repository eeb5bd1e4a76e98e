{{- $restore := .Values.restore | default dict }}
{{- if and $restore.standby (not $restore.url) }}
{{- fail "set the value `restore.url` to the bucket and prefix that the standby follows" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  {{- include "quorate.metadata" (dict "root" .) | nindent 2 }}
spec:
  replicas: {{ int .Values.nodes }}
  serviceName: {{ .Release.Name }}-nodes
  # A node is ready only when it sees a quorum, so no pod may wait for the one before it.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      {{- $annotations := merge dict (.Values.podAnnotations | default dict) (dict "kubectl.kubernetes.io/default-container" "node") }}
      {{- if $restore.url }}
      {{- /* Amazon EKS would otherwise give the service account's token to both containers. */}}
      {{- $annotations = merge $annotations (dict "eks.amazonaws.com/skip-containers" "node") }}
      {{- end }}
      {{- include "quorate.metadata" (dict "root" . "isPod" true "labels" .Values.podLabels "annotations" $annotations) | nindent 6 }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      {{- include "quorate.scheduling" .Values | indent 6 }}
      {{- if $restore.url }}
      serviceAccountName: {{ include "quorate.bucketAccount" . | quote }}
      # Kubernetes copies the name to this older field, which would otherwise keep it after an upgrade has removed it.
      serviceAccount: {{ include "quorate.bucketAccount" . | quote }}
      {{- end }}
      # The preStop hook takes up to 60 seconds, and the node up to 25 seconds to hand over its partitions.
      terminationGracePeriodSeconds: 90
      {{- with .Values.spreadOver }}
      topologySpreadConstraints:
        {{- range . }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          # A zone whose machines are unreachable does not count, so that a replacement can start in another one.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "quorate.nodeLabels" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      initContainers:
        - name: format
          command: [sh, /scripts/wait-until-formatted]
          {{- include "quorate.nodeContainer" (dict "root" . "restores" $restore.url) | nindent 10 }}
      containers:
        - name: node
          command: [sh, /scripts/start]
          {{- include "quorate.nodeContainer" (dict "root" .) | nindent 10 }}
          ports:
            - {name: nats, containerPort: 4222}
            - {name: http, containerPort: 8222}
            {{- if .Values.kafka }}
            - {name: kafka, containerPort: 9092}
            {{- end }}
          # Health checks need neither TLS nor a login. A node may take an hour to recover its storage.
          startupProbe:
            httpGet: {path: /startupz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          {{- if ge (int .Values.nodes) 3 }}
          lifecycle:
            preStop:
              exec:
                command: [timeout, "60", sh, /scripts/wait-until-stoppable]
          {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: scripts
          configMap:
            name: {{ .Release.Name }}-scripts
        {{- with (include "quorate.logins" . | fromJson).sources }}
        - name: logins
          projected:
            sources: {{ toJson . }}
        {{- end }}
        {{- include "quorate.entries" .Values.extraVolumes | indent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-scripts
  {{- include "quorate.metadata" (dict "root" .) | nindent 2 }}
data: {{- (.Files.Glob "scripts/*").AsConfig | nindent 2 }}
  zones: {{ join "," .Values.zones | quote }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  {{- include "quorate.metadata" (dict "root" .) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.nodeLabels" . | nindent 6 }}
