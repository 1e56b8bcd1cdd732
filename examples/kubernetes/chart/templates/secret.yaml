{{- if not .Values.existingSecret }}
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
