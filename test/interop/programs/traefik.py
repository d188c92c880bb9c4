"""Traefik routes requests as the tags of services and as keys say."""

import urllib.error

from server import ADDRESS, get, until

VERSION = "traefik", "version"

SETTINGS = """
entryPoints:
  web:
    address: 127.0.0.1:8080
providers:
  consulCatalog:
    exposedByDefault: false
    watch: true
    endpoint:
      address: %(address)s
      token: %(token)s
  consul:
    endpoints: ["%(address)s"]
    token: %(token)s
"""
RULES = 'key_prefix "traefik" { policy = "read" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } agent_prefix "" { policy = "read" }'


def run(server):
    host, port = ADDRESS.split(":")  # the routes lead to the API

    def routed(name):
        try:
            return get("http://127.0.0.1:8080/v1/status/leader", {"Host": name})
        except urllib.error.HTTPError:
            return None
    settings = server.write("traefik.yaml", SETTINGS % {"address": ADDRESS, "token": server.token("traefik", RULES)})
    with server.process("traefik", "traefik", "--configfile", settings):
        server.run("consul", "services", "register", "-name=routed", "-address=" + host, "-port=" + port,
                   "-tag=traefik.enable=true", "-tag=traefik.http.routers.routed.rule=Host(`catalog.test`)")
        until("a route from the catalog", lambda: routed("catalog.test"))
        server.run("consul", "kv", "put", "traefik/http/services/api/loadBalancer/servers/0/url", "http://" + ADDRESS)
        server.run("consul", "kv", "put", "traefik/http/routers/api/service", "api")
        server.run("consul", "kv", "put", "traefik/http/routers/api/rule", "Host(`keys.test`)")
        until("a route from the KV store", lambda: routed("keys.test"))
        server.run("consul", "services", "deregister", "-id=routed")
        until("the end of the route", lambda: not routed("catalog.test"))
    return "routes requests as the tags of a service and as keys say"
