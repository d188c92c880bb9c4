"""consul-template renders a key and the instances of a service."""

import os

from server import ADDRESS, until

VERSION = "consul-template", "-v"

TEMPLATE = """{{ key "template/color" }}{{ range service "template-test" }} {{ .Address }}:{{ .Port }}{{ end }}"""
RULES = 'key_prefix "template/" { policy = "read" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'


def run(server):
    token = server.token("consul-template", RULES)
    server.run("consul", "kv", "put", "template/color", "red")
    source, output = server.write("color.tpl", TEMPLATE), os.path.join(server.directory, "color")

    def rendered(text):
        with open(output) as file:
            return file.read() == text
    with server.process("consul-template", "consul-template", "-consul-addr", ADDRESS, "-consul-token", token,
                        "-template", f"{source}:{output}", "-kill-signal=SIGTERM"):
        until("the file", lambda: rendered("red"))
        server.run("consul", "kv", "put", "template/color", "blue")
        until("the changed key in the file", lambda: rendered("blue"))
        server.run("consul", "services", "register", "-name=template-test", "-address=10.0.0.1", "-port=80")
        until("the service in the file", lambda: rendered("blue 10.0.0.1:80"))
    server.run("consul", "services", "deregister", "-id=template-test")
    return "renders a template, and again after a key and a service have changed"
