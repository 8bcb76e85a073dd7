# Scrapes the nodes of deploy/compose.yaml. On the compose network the HTTP port is 7402.
global:
  scrape_interval: 5s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: engram
    static_configs:
      - targets: ["node1:7402", "node2:7402", "node3:7402"]
