# For a Prometheus in the same Kubernetes cluster. It finds the pods by DNS, so it needs no access to the API.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: parking
    authorization:
      type: Bearer
      # Mount only the item `metrics-token` of the secret `parking` here. Its other items can change rows.
      credentials_file: /run/parking/metrics-token
    dns_sd_configs:
      # Replace `default` by the namespace of the pods.
      - names: [_inspector._tcp.parking.default.svc.cluster.local]
    relabel_configs:
      # The alerts and the dashboard compare the nodes that have the same value.
      - target_label: unisono_cluster
        replacement: parking
