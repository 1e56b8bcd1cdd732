{{- /* Helm would delete all pods of the former kind at once, and their rows with them. */}}
{{- $other := eq .Values.kind "StatefulSet" | ternary "Deployment" "StatefulSet" }}
{{- if lookup "apps/v1" $other .Release.Namespace .Release.Name }}
{{- fail (printf "this release is a %s; upgrade with --reuse-values, or with kind=%s" $other $other) }}
{{- end }}
{{- /* Each pod gets a label with this name and 11 more characters, and a label has at most 63. */}}
{{- if and (eq .Values.kind "StatefulSet") (gt (len .Release.Name) 52) }}
{{- fail "a StatefulSet with this name would make no pods; give the release a name of at most 52 characters" }}
{{- end }}
apiVersion: apps/v1
kind: {{ .Values.kind }}
metadata:
  {{- include "parking.metadata" . | nindent 2 }}
spec:
  replicas: {{ int .Values.replicas }}
  selector:
    matchLabels:
      {{- include "parking.selector" . | nindent 6 }}
  template:
    {{- include "parking.pod" . | nindent 4 }}
  {{- if eq .Values.kind "StatefulSet" }}
  serviceName: {{ .Release.Name | quote }}
  {{- /* After a full-cluster shutdown, /ready waits for a quorum of the disks. */}}
  podManagementPolicy: Parallel
  # The volumes outlast their pods, and the release.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.volume.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.volume.size | quote }}
  {{- else }}
  strategy:
    rollingUpdate:
      # New nodes start before the old ones leave, so that these can hand over.
      maxSurge: 1
      maxUnavailable: 0
  # A new node needs a moment to pull the tables.
  minReadySeconds: 5
  {{- end }}
