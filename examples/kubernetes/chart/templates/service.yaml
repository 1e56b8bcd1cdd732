# Lists the pods, for the API and for DNS. It carries no traffic: nodes connect to each other directly.
apiVersion: v1
kind: Service
metadata:
  {{- include "parking.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "parking.selector" . | nindent 4 }}
  ports:
    - name: cluster
      port: {{ include "parking.port" . }}
      protocol: TCP
    - name: cluster-udp
      port: {{ include "parking.port" . }}
      protocol: UDP
    # Prometheus finds the pods by this port.
    - name: inspector
      port: 4869
      protocol: TCP
