{{/*
`helm upgrade --reuse-values` leaves out the values that the installed version of the chart did not have. The templates
therefore accept a missing value wherever a later version has added one.
*/}}

{{/* The labels that select the pods of the nodes, but not those of the backup job. */}}
{{- define "quorate.nodeLabels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end }}

{{/* The labels that select the pods of the backup job. */}}
{{- define "quorate.backupLabels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: backup
{{- end }}

{{/* The labels that select the pod of the continuous backup. */}}
{{- define "quorate.journalLabels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: journal
{{- end }}

{{/* The Secret with the credentials file of the backup job. It is empty if the job needs none. */}}
{{- define "quorate.backupSecret" -}}
{{ .Values.backup.secretName | default (.Values.secure | ternary (printf "%s-backup" .Release.Name) "") }}
{{- end }}

{{/* The service account of the pods that use the bucket. */}}
{{- define "quorate.bucketAccount" -}}
{{ ((.Values.bucket).serviceAccount).name | default (printf "%s-bucket" .Release.Name) }}
{{- end }}

{{/* The variables that locate the bucket, as a map. */}}
{{- define "quorate.bucketVariables" -}}
{{- with (.Values.bucket).endpoint }}
AWS_ENDPOINT_URL_S3: {{ quote . }}
{{- end }}
{{- with (.Values.bucket).region }}
AWS_REGION: {{ quote . }}
{{- end }}
{{- end }}

{{/* The `envFrom` of a container that uses the bucket. The argument has the chart's context as `root`, and the container's `values`. */}}
{{- define "quorate.bucketSources" -}}
{{- $sources := list }}
{{- with (.root.Values.bucket).secretName }}
{{- $sources = list (dict "secretRef" (dict "name" .)) }}
{{- end }}
{{- .values.envFrom | default list | concat $sources | default list | toJson }}
{{- end }}

{{/*
The labels and annotations of an object. The argument has the chart's context as `root`, and may have further `labels`
and `annotations`. The labels of `component`, which is `node` by default, replace all others, because selectors need them.
*/}}
{{- define "quorate.metadata" -}}
{{- $own := include (printf "quorate.%sLabels" (.component | default "node")) .root | fromYaml -}}
labels: {{ include "quorate.texts" (list .root.Values.commonLabels .labels $own) }}
annotations: {{ include "quorate.texts" (list (not .isPod | ternary .root.Values.commonAnnotations dict) .annotations) }}
{{- end }}

{{/* Merges a list of maps, in which later ones win. Each value becomes a string, as Kubernetes demands of metadata. */}}
{{- define "quorate.texts" -}}
{{- $merged := dict }}
{{- range . }}
{{- range $name, $value := . }}
{{- $_ := set $merged $name (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- end }}
{{- toJson $merged }}
{{- end }}

{{/* The domain of the pods, which the headless service provides. */}}
{{- define "quorate.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The addresses of all nodes, separated by commas. */}}
{{- define "quorate.addresses" -}}
{{- range $ordinal := until (int .Values.nodes) -}}
{{ if $ordinal }},{{ end }}{{ $.Release.Name }}-{{ $ordinal }}.{{ include "quorate.domain" $ }}:4222
{{- end -}}
{{- end }}

{{/* The settings that all pods share. */}}
{{- define "quorate.pod" -}}
automountServiceAccountToken: false
# Service links are variables that are named after services, and could be mistaken for quorate's own.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise each mount would make the secret and the key in a data directory readable for the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{/* Where a pod is scheduled. The argument is the values of the nodes, or those of a backup. */}}
{{- define "quorate.scheduling" -}}
{{- with .affinity }}
affinity: {{ toJson . }}
{{- end }}
{{- with .priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* The entries of a list, to be added to a list of the chart. */}}
{{- define "quorate.entries" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/*
The variables of a container, after those that are read from the pod. The argument has the chart's `variables` as a map,
and the `values` of the nodes or of a backup. An entry of `extraEnv` replaces the variable with the same name.
*/}}
{{- define "quorate.variables" -}}
{{- $variables := .variables }}
{{- range .values.extraEnv }}
{{- $variables = omit $variables .name }}
{{- end }}
{{- range $name, $value := $variables }}
- name: {{ $name }}
  {{- /* Helm reads every number in a values file as a float, and would print a large one with an exponent. */}}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- include "quorate.entries" .values.extraEnv }}
{{- end }}

{{/* The settings that all containers share. */}}
{{- define "quorate.container" -}}
image: {{ required "set the value `image` to the image that you have built from the Dockerfile" .Values.image | quote }}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
{{- end }}

{{/*
The settings for client certificates and the issuer, as a map. It has the nodes' `variables`, and the `sources` of the
volume with the files that those variables name.
*/}}
{{- define "quorate.logins" -}}
{{- $oidc := .Values.oidc | default dict }}
{{- if ne (empty $oidc.issuer) (empty $oidc.audience) }}
{{- fail "set both of the values `oidc.issuer` and `oidc.audience`, or neither" }}
{{- end }}
{{- if and $oidc.isApiServer $oidc.caSecretName }}
{{- fail "set only one of the values `oidc.isApiServer` and `oidc.caSecretName`" }}
{{- end }}
{{- $variables := dict }}
{{- $sources := list }}
{{- range $name, $value := dict "ISSUER" $oidc.issuer "AUDIENCE" $oidc.audience "CLIENT_ID" $oidc.clientId "SCOPE" (join "," $oidc.scopes) }}
{{- if $value }}
{{- $_ := set $variables (print "QUORATE_OIDC_" $name) $value }}
{{- end }}
{{- end }}
{{- range list
  (dict "variable" "QUORATE_CLIENT_CA" "secret" (.Values.clientCa).secretName "key" "ca.crt" "path" "client-ca.pem")
  (dict "variable" "QUORATE_OIDC_CA" "secret" $oidc.caSecretName "key" "ca.crt" "path" "issuer-ca.pem")
  (dict "variable" "QUORATE_OIDC_CLIENT_SECRET_FILE" "secret" $oidc.clientSecretName "key" "client-secret" "path" "client-secret") }}
{{- if .secret }}
{{- $_ := set $variables .variable (print "/logins/" .path) }}
{{- $sources = append $sources (dict "secret" (dict "name" .secret "items" (list (pick . "key" "path")))) }}
{{- end }}
{{- end }}
{{- if $oidc.isApiServer }}
{{- $_ := set $variables "QUORATE_OIDC_CA" "/logins/issuer-ca.pem" }}
{{- $_ := set $variables "QUORATE_OIDC_TOKEN_FILE" "/logins/token" }}
{{- $sources = append $sources (dict "configMap" (dict "name" "kube-root-ca.crt" "items" (list (dict "key" "ca.crt" "path" "issuer-ca.pem")))) }}
{{- $sources = append $sources (dict "serviceAccountToken" (dict "path" "token")) }}
{{- end }}
{{- dict "variables" $variables "sources" $sources | toJson }}
{{- end }}

{{/*
The settings that the two containers of a node's pod share. The argument has the chart's context as `root`. If it has
`restores`, the container also gets what it needs to restore from the bucket.
*/}}
{{- define "quorate.nodeContainer" -}}
{{- $restores := .restores }}
{{- with .root }}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace }}
{{- $defaults := dict
  "QUORATE_DATA" "/data/node"
  "QUORATE_LISTEN" "0.0.0.0:4222"
  "QUORATE_HTTP" "0.0.0.0:8222"
  "QUORATE_ADVERTISE" (printf "$(POD_NAME).%s:4222" (include "quorate.domain" .))
  "QUORATE_INSECURE" (not .Values.secure)
  "SERVICE_NAMES" (printf "%s,%s,%s.svc" .Release.Name $service $service) }}
{{- if .Values.kafka }}
{{- $_ := set $defaults "QUORATE_KAFKA_LISTEN" "0.0.0.0:9092" }}
{{- $_ := set $defaults "QUORATE_KAFKA_ADVERTISE" (printf "$(POD_NAME).%s:9092" (include "quorate.domain" .)) }}
{{- end }}
{{- $logins := include "quorate.logins" . | fromJson }}
{{- $_ := merge $defaults $logins.variables }}
{{- if $restores }}
{{- $_ := merge $defaults (include "quorate.bucketVariables" . | fromYaml) }}
{{- $_ := set $defaults "RESTORE_URL" .Values.restore.url }}
{{- $_ := set $defaults "STANDBY" (eq (toString .Values.restore.standby) "true") }}
{{- end -}}
{{ include "quorate.container" . }}
resources: {{ toJson .Values.resources }}
env:
  - name: POD_NAME
    valueFrom:
      fieldRef:
        fieldPath: metadata.name
  - name: QUORATE_ZONE
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['topology.kubernetes.io/zone']
  {{- include "quorate.variables" (dict "variables" (mergeOverwrite $defaults .Values.env) "values" .Values) | indent 2 }}
{{- if $restores }}
envFrom: {{ include "quorate.bucketSources" (dict "root" . "values" .Values) }}
{{- else }}
envFrom: {{ toJson (.Values.envFrom | default list) }}
{{- end }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tmp, mountPath: /tmp}
  - {name: scripts, mountPath: /scripts, readOnly: true}
  {{- if $logins.sources }}
  - {name: logins, mountPath: /logins, readOnly: true}
  {{- end }}
  {{- include "quorate.entries" .Values.extraVolumeMounts | indent 2 }}
{{- end }}
{{- end }}
