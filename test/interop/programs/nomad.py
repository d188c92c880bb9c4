"""A Nomad job with a service, a template and a workload identity."""

import json
import sys

from server import get, until

VERSION = "nomad", "version"

AGENT = """
bind_addr            = "127.0.0.1"
disable_update_check = true
consul {
  token = "%s"
  service_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
  task_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
}
"""

# What Nomad's documentation says that its agents need.
RULES = 'agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" } service_prefix "" { policy = "write" } acl = "write" mesh = "write"'

JOB = """
job "pages" {
  group "pages" {
    network {
      port "http" {}
    }
    service {
      name = "pages"
      port = "http"
      check {
        type     = "http"
        path     = "/greeting"
        interval = "1s"
        timeout  = "5s"
      }
    }
    task "serve" {
      consul {}
      driver = "raw_exec"
      config {
        command = "%s"
        args    = ["-m", "http.server", "--bind", "127.0.0.1", "--directory", "local", "${NOMAD_PORT_http}"]
      }
      template {
        data        = "{{ key \\"pages/greeting\\" }}"
        destination = "local/greeting"
        change_mode = "noop"
      }
    }
  }
}
"""


def run(server):
    agent = server.write("nomad.hcl", AGENT % server.token("nomad-agent", RULES))
    server.run("consul", "kv", "put", "pages/greeting", "hello")
    with server.process("nomad", "nomad", "agent", "-dev", "-config", agent):
        until("a node of Nomad", lambda: "ready" in get("http://127.0.0.1:4646/v1/nodes"))
        server.run("nomad", "setup", "consul", "-y")
        server.run("nomad", "job", "run", "-detach", server.write("job.hcl", JOB % sys.executable))
        [instance] = until("a healthy service", lambda: server.instances("pages"))
        url = f"http://{instance['Address']}:{instance['Port']}/greeting"
        assert get(url) == "hello"
        server.run("consul", "kv", "put", "pages/greeting", "good morning")
        until("a changed key in the template", lambda: get(url) == "good morning")
        tokens = json.loads(server.run("consul", "acl", "token", "list", "-format=json"))
        roles = {role["Name"] for token in tokens for role in token.get("Roles") or []}
        services = {identity["ServiceName"] for token in tokens for identity in token.get("ServiceIdentities") or []}
        assert (roles, services) == ({"nomad-default-tasks"}, {"pages"}), tokens
        server.run("nomad", "job", "stop", "-purge", "pages")
        until("the end of the service", lambda: not server.instances("pages"))
    return "a job with a service, a template and a workload identity"
