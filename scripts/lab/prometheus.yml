# A Prometheus job for a quartet cluster. Replace the targets with the `http` addresses of your replicas.
rule_files: [alerts.yml]

scrape_configs:
  - job_name: quartet
    scrape_interval: 10s
    static_configs:
      - targets: ["127.0.0.1:8411", "127.0.0.1:8412", "127.0.0.1:8413", "127.0.0.1:8414"]
    # For a cluster with a secret and TLS:
    #   quartet client token create prometheus --monitor > quartet.token
    #   quartet client certificate > quartet.pem
    # scheme: https
    # tls_config: { ca_file: quartet.pem }
    # authorization: { credentials_file: quartet.token }
