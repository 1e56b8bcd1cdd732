{{- if not .Values.existingSecret }}
{{- if not (has (include "parking.metricsTokenKey" .) (list "token" "metrics-token")) }}
{{- fail "the chart's own secret has no such metrics.tokenKey; use metrics-token or token, or name an existingSecret" }}
{{- end }}
{{- /* A new key would cut new pods off from the running ones. */}}
{{- $present := (lookup "v1" "Secret" .Release.Namespace .Release.Name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "parking.metadata" . | nindent 2 }}
  annotations:
    # An upgrade to `existingSecret` with this name must not delete it.
    helm.sh/resource-policy: keep
data:
  key: {{ $present.key | default (randBytes 32 | b64enc) | quote }}
  token: {{ $present.token | default (randAlphaNum 32 | b64enc) | quote }}
  metrics-token: {{ get $present "metrics-token" | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
