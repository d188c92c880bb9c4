"""Lets programs that people run beside Consul do their main job with a server of Lictor. Run it with .ci/programs."""

import re
import sys
import time
import traceback

import consul_template
import nomad
import patroni
import prometheus
import spring
import terraform
import traefik
import vault
from server import Server

PROGRAMS = {
    "Nomad": nomad,
    "Spring Cloud Consul": spring,
    "Vault": vault,
    "Traefik": traefik,
    "Prometheus": prometheus,
    "consul-template": consul_template,
    "Patroni": patroni,
    "Terraform": terraform,
}


def main():
    failed = []
    server = Server(sys.argv[1])
    with server.running():
        for name in sys.argv[2:] or PROGRAMS:
            started = time.monotonic()
            try:
                [version] = re.findall(r"\d+\.\d+\.\d+", server.run(*PROGRAMS[name].VERSION))[:1]
                result = PROGRAMS[name].run(server)
            except Exception:
                traceback.print_exc()
                failed.append(name)
                continue
            print(f"{name} {version}: {result} ({time.monotonic() - started:.0f} s)", flush=True)
    if failed:
        sys.exit("failed: " + ", ".join(failed))


main()
