{{- if .Values.metrics.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- $labels := include "parking.labels" . | fromYaml }}
    {{- mergeOverwrite $labels (.Values.metrics.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
  endpoints:
    - port: inspector
      authorization:
        credentials:
          name: {{ include "parking.secret" . }}
          key: {{ include "parking.metricsTokenKey" . | quote }}
      relabelings:
        # The alerts and the dashboard compare the nodes that have the same value.
        - targetLabel: unisono_cluster
          replacement: {{ .Release.Name | quote }}
{{- end }}
