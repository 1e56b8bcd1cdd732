{{- if eq .Values.discovery.kind "kubernetes" }}
# A node reads from the API server which pods there are. It changes nothing.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "parking.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "parking.metadata" . | nindent 2 }}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # Only for `source = "pods"`, or for a `selector` without a `service`.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  # Only for `source = "endpoints"`.
  - apiGroups: [""]
    resources: [endpoints]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "parking.metadata" . | nindent 2 }}
subjects:
  - kind: ServiceAccount
    name: {{ .Release.Name | quote }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ .Release.Name | quote }}
{{- end }}
