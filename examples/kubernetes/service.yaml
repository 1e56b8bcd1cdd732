# Lists the pods, for the API and for DNS. It carries no traffic: nodes connect to each other directly.
apiVersion: v1
kind: Service
metadata:
  name: parking
spec:
  # Headless: its name resolves to all pods, not to one address in front of them.
  clusterIP: None
  # A node becomes ready by finding others, so it must be listed before it is ready.
  publishNotReadyAddresses: true
  selector:
    app: parking
  ports:
    - name: cluster
      port: 4871
      protocol: TCP
    - name: cluster-udp
      port: 4871
      protocol: UDP
    # Prometheus finds the pods by the SRV records of this port.
    - name: inspector
      port: 4869
      protocol: TCP
