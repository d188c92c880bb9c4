"""Prometheus finds its targets in the catalog."""

import json

from server import ADDRESS, get, until

VERSION = "sh", "-c", "ls $(dirname $(command -v prometheus))/../conda-meta | grep ^prometheus"  # the program does not know its own

SETTINGS = """
scrape_configs:
  - job_name: catalog
    scrape_interval: 1s
    consul_sd_configs:
      - server: %s
        token: %s
        tags: [metrics]
        refresh_interval: 1s
    relabel_configs:
      - source_labels: [__meta_consul_service]
        target_label: service
"""
RULES = 'agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'


def run(server):
    settings = server.write("prometheus.yaml", SETTINGS % (ADDRESS, server.token("prometheus", RULES)))
    with server.process("prometheus", "prometheus", "--config.file", settings, "--storage.tsdb.path=prometheus", "--web.listen-address=127.0.0.1:9090"):
        def up():
            result = json.loads(get("http://127.0.0.1:9090/api/v1/query?query=up"))["data"]["result"]
            return {one["metric"]["service"] for one in result if one["value"][1] == "1"}
        server.run("consul", "services", "register", "-name=monitor", "-address=127.0.0.1", "-port=9090", "-tag=metrics")
        until("a target", lambda: up() == {"monitor"})
        server.run("consul", "services", "deregister", "-id=monitor")
        until("the end of the target", lambda: not up())
    return "finds a target, and drops it when its service ends"
