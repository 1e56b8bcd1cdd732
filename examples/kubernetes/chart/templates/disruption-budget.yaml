# Drains take one pod at a time, so that another node always holds each row.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "parking.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "parking.selector" . | nindent 6 }}
