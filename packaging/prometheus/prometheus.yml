# A configuration of Prometheus for one orch cluster. Replace the addresses by those of your
# managers, and copy orch-rules.yml to the same directory.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - orch-rules.yml

scrape_configs:
  # One job for each cluster. The rules expect that its name starts with "orch".
  - job_name: orch
    # Each of these lists all nodes, and Prometheus merges the lists.
    http_sd_configs:
      - {url: "http://192.0.2.1:9477/targets", refresh_interval: 1m}
      - {url: "http://192.0.2.2:9477/targets", refresh_interval: 1m}
      - {url: "http://192.0.2.3:9477/targets", refresh_interval: 1m}
