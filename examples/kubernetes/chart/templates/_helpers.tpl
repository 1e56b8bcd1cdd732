{{- define "parking.secret" -}}
{{ .Values.existingSecret | default .Release.Name | quote }}
{{- end }}

{{/* Kubernetes lets no upgrade change a selector. */}}
{{- define "parking.selector" -}}
app: {{ .Release.Name | quote }}
{{- end }}

{{- define "parking.discovery" -}}
{{- $default := printf "%s = %q" (eq .Values.discovery.kind "dns" | ternary "name" "service") .Release.Name -}}
{{ printf "[{ kind = %q, %s }]" .Values.discovery.kind (.Values.discovery.options | default $default) }}
{{- end }}

{{- define "parking.port" -}}
{{ .Values.env.UNISONO_OWN_PORT | int | default 4871 }}
{{- end }}

{{- define "parking.tag" -}}
{{ .Values.image.tag | toJson | trimAll "\"" }}
{{- end }}

{{- define "parking.image" -}}
{{ .Values.image.repository }}:{{ include "parking.tag" . }}
{{- end }}

{{- define "parking.labelValue" -}}
{{ regexReplaceAll "[^A-Za-z0-9._-]" . "_" | trunc 63 | trimAll "._-" | quote }}
{{- end }}

{{- define "parking.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ include "parking.tag" . | splitList "@" | first | include "parking.labelValue" }}
app.kubernetes.io/managed-by: {{ .Release.Service | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | include "parking.labelValue" }}
{{- end }}

{{- define "parking.metadata" -}}
name: {{ .Release.Name | quote }}
labels:
  {{- include "parking.labels" . | nindent 2 }}
{{- end }}

{{/* The item of the secret that Prometheus gets. */}}
{{- define "parking.metricsTokenKey" -}}
{{- if .Values.metrics.tokenKey -}}
{{ .Values.metrics.tokenKey }}
{{- else if .Values.existingSecret -}}
{{- $items := (lookup "v1" "Secret" .Release.Namespace .Values.existingSecret).data | default dict -}}
{{ hasKey $items "metrics-token" | ternary "metrics-token" "token" }}
{{- else -}}
metrics-token
{{- end -}}
{{- end }}
