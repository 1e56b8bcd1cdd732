{{- /* An upgrade with --reuse-values from an earlier chart has no `networkPolicy` at all. */}}
{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "parking.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "parking.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "parking.selector" . | nindent 14 }}
      ports:
        - { port: {{ include "parking.port" . }}, protocol: TCP }
        - { port: {{ include "parking.port" . }}, protocol: UDP }
    {{- /* A rule with an empty `from` would admit all. */}}
    {{- with .Values.networkPolicy.inspectorFrom }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - { port: 4869, protocol: TCP }
    {{- end }}
{{- end }}
