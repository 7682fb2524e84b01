services:
  grafana:
    image: grafana/grafana:12.4
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?the password of Grafana's user admin}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/dashboards/bramble.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    ports:
      - "3000:3000"
    volumes:
      - grafana:/var/lib/grafana
      - ./bramble.json:/etc/dashboards/bramble.json:ro
    configs:
      - source: datasources
        target: /etc/grafana/provisioning/datasources/bramble.yaml
      - source: dashboards
        target: /etc/grafana/provisioning/dashboards/bramble.yaml
    depends_on:
      - prometheus
    healthcheck:
      test: [CMD, wget, -q, --spider, "http://127.0.0.1:3000/api/health"]
      interval: 10s
      start_period: 5m
    mem_reservation: 192m
    restart: unless-stopped

  prometheus:
    image: prom/prometheus:v3.5.0
    volumes:
      - prometheus:/prometheus
    configs:
      - source: prometheus
        target: /etc/prometheus/prometheus.yml
      - source: login
        target: /run/secrets/bramble
    healthcheck:
      test: [CMD, wget, -q, --spider, "http://127.0.0.1:9090/-/ready"]
      interval: 10s
      start_period: 2m
    mem_reservation: 128m
    restart: unless-stopped

volumes:
  grafana:
  prometheus:

configs:
  login:
    content: ${BRAMBLE_LOGIN:?the existing password of BRAMBLE_USER, which Prometheus needs to read the metrics}
  prometheus:
    content: |
      scrape_configs:
        - job_name: bramble
          scrape_interval: 15s
          http_sd_configs:
            - url: http://gateway:8080/api/v1/metrics/targets
              basic_auth: &login
                username: ${BRAMBLE_USER:-admin}
                password_file: /run/secrets/bramble
          basic_auth: *login
          relabel_configs:
            - {target_label: __address__, replacement: "gateway:8080"}
            - {target_label: __metrics_path__, source_labels: [instance], replacement: "/api/v1/nodes/$$1/metrics"}
  datasources:
    content: |
      apiVersion: 1
      datasources:
        - name: Prometheus
          type: prometheus
          url: http://prometheus:9090
          isDefault: true
  dashboards:
    content: |
      apiVersion: 1
      providers:
        - name: Bramble
          options:
            path: /etc/dashboards
