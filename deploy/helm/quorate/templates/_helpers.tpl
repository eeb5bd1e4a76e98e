{{/* The labels that select the pods of the nodes, but not those of the backup job. */}}
{{- define "quorate.nodeLabels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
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

{{/* The settings that all containers share. */}}
{{- define "quorate.container" -}}
image: {{ required "set the value `image` to the image that you have built from the Dockerfile" .Values.image | quote }}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
{{- end }}

{{/* The settings that the two containers of a node's pod share. */}}
{{- define "quorate.nodeContainer" -}}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace }}
{{- $defaults := dict
  "QUORATE_DATA" "/data/node"
  "QUORATE_LISTEN" "0.0.0.0:4222"
  "QUORATE_HTTP" "0.0.0.0:8222"
  "QUORATE_ADVERTISE" (printf "$(POD_NAME).%s:4222" (include "quorate.domain" .))
  "QUORATE_INSECURE" (not .Values.secure)
  "SERVICE_NAMES" (printf "%s,%s,%s.svc" .Release.Name $service $service)
  "ZONES" (join "," .Values.zones) -}}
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
  {{- range $name, $value := mergeOverwrite $defaults .Values.env }}
  - name: {{ $name }}
    {{- /* Helm reads every number in a values file as a float, and would print a large one with an exponent. */}}
    value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tmp, mountPath: /tmp}
  - {name: scripts, mountPath: /scripts, readOnly: true}
{{- end }}
