"""An operator logs in at Canaille, an OpenID provider that others have written, with consul login and a browser
that fills in its pages. Run it with .ci/openid; its argument is where the binaries are."""

import html.parser
import http.cookiejar
import json
import logging
import os
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
import urllib.request

from canaille import create_app
from canaille.app import models
from canaille.backends import Backend
from joserfc.jwk import RSAKey
from werkzeug.serving import make_server

BIN = os.path.abspath(sys.argv[1])
MANAGEMENT = "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"
PATIENCE = 60  # seconds for what takes a moment
CALLBACK, PROVIDER, HTTP, SERVER, SERF = 8550, 8080, 8500, 8300, 8301  # nobody else is in this network


def provider(port, redirect):
    """Serves Canaille with one person, in one group, and one client."""
    app = create_app(
        {
            "SECRET_KEY": "of this test",
            "SERVER_NAME": f"127.0.0.1:{port}",
            "PREFERRED_URL_SCHEME": "http",
            "SESSION_COOKIE_SECURE": False,
            "CANAILLE": {"DATABASE": "memory", "SMTP": None},
            "CANAILLE_OIDC": {"ACTIVE_JWKS": [RSAKey.generate_key(2048, {"alg": "RS256", "use": "sig", "kid": "1"}).as_dict(private=True)]},
        }
    )
    backend = Backend.instance
    with app.app_context(), backend.session():
        ann = models.User(user_name="ann", family_name="Operator", emails=["ann@shop.test"], formatted_name="Ann", password="open sesame")
        backend.save(ann)
        backend.save(models.Group(display_name="ops", members=[ann]))
        client = models.Client(
            client_id="lictor", client_secret="hush", client_name="Lictor", redirect_uris=[redirect], response_types=["code"],
            grant_types=["authorization_code"], scope=["openid", "profile", "groups"], token_endpoint_auth_method="client_secret_basic",
        )
        backend.save(client)
        client.audience = [client]  # tokens are for who asks for them
        backend.save(client)
    server = make_server("127.0.0.1", port, app, threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{port}"


class Form(html.parser.HTMLParser):
    """The last form of a page, which is the one that a person came for."""

    def __init__(self, page):
        super().__init__()
        self.action, self.fields, self.text = None, {}, page
        self.feed(page)

    def handle_starttag(self, tag, attrs):
        attrs = dict(attrs)
        if tag == "form":
            self.action, self.fields = attrs.get("action") or "", {}
        elif tag in ("input", "button") and attrs.get("name"):
            self.fields.setdefault(attrs["name"], attrs.get("value") or "")


class Any(urllib.request.HTTPErrorProcessor):
    """Shows pages of any status, and follows redirects."""

    def http_response(self, request, response):
        return super().http_response(request, response) if 300 <= response.status < 400 else response


def browse(url, person):
    """Returns the page that url leads to, after person has filled in what came between."""
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()), Any())
    answer = browser.open(url, timeout=PATIENCE)
    for _ in range(8):
        page = answer.read().decode()
        form = Form(page)
        if form.action is None:
            return page
        data = urllib.parse.urlencode({**form.fields, **{k: v for k, v in person.items() if k in form.fields}}).encode()
        answer = browser.open(urllib.parse.urljoin(answer.url, form.action) if form.action else answer.url, data, timeout=PATIENCE)
    raise AssertionError("the provider asks without end")


def until(what, condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, "never: " + what
        time.sleep(0.1)


class Operator:
    """Somebody at a terminal, beside a server of their own."""

    def __init__(self, directory, http):
        self.dir = directory
        # Whatever browser is on this machine stays closed.
        self.env = {"PATH": BIN, "HOME": directory, "CONSUL_HTTP_ADDR": f"127.0.0.1:{http}", "CONSUL_HTTP_TOKEN": MANAGEMENT}

    def consul(self, *args, **env):
        done = subprocess.run(["consul", *args], env=self.env | env, cwd=self.dir, capture_output=True, text=True, timeout=PATIENCE)
        return done.returncode, done.stdout + done.stderr

    def must(self, *args, **env):
        code, said = self.consul(*args, **env)
        assert code == 0, f"{args}: {said}"
        return said

    def log_in(self, listen, person):
        """Runs consul login and the browser. Returns the exit code, what the command said and the last page."""
        command = subprocess.Popen(
            ["consul", "login", "-type=oidc", "-method=sso", f"-oidc-callback-listen-addr=127.0.0.1:{listen}", "-token-sink-file=token"],
            env=self.env | {"CONSUL_HTTP_TOKEN": ""}, cwd=self.dir, stderr=subprocess.PIPE, text=True)
        said, page = "", ""
        for line in command.stderr:
            said += line
            if line.strip().startswith("http://"):
                page = browse(line.strip(), person)
        return command.wait(PATIENCE), said, page


def main():
    logging.getLogger("werkzeug").setLevel(logging.ERROR)  # it tells of each call
    issuer = provider(PROVIDER, f"http://127.0.0.1:{CALLBACK}/oidc/callback")
    with tempfile.TemporaryDirectory() as directory:
        ann = Operator(directory, HTTP)
        with open(os.path.join(directory, "server.json"), "w") as file:
            json.dump({
                "data_dir": "data", "server": True, "bootstrap_expect": 1, "bind_addr": "127.0.0.1", "log_level": "debug",
                "ports": {"http": HTTP, "https": -1, "dns": -1, "grpc": -1, "grpc_tls": -1, "server": SERVER, "serf_lan": SERF, "serf_wan": -1},
                "acl": {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": MANAGEMENT, "agent": MANAGEMENT}},
                "audit": {"enabled": True, "sink": {"file": {"type": "file", "format": "json", "path": "audit.json", "delivery_guarantee": "best-effort"}}},
            }, file)
        with open(os.path.join(directory, "log"), "w") as log:
            agent = subprocess.Popen(["consul", "agent", "-config-file=server.json"], env=ann.env, cwd=directory, stdout=log, stderr=log)
        try:
            until("a leader", lambda: ann.consul("acl", "token", "read", "-self")[0] == 0)
            whole(ann, issuer, CALLBACK)
            for name in "log", "audit.json":
                with open(os.path.join(directory, name)) as file:
                    shown = file.read()
                assert "hush" not in shown and "open sesame" not in shown, name + " has a secret"
        except BaseException:
            with open(os.path.join(directory, "log")) as log:
                print(log.read()[-8000:])
            raise
        finally:
            agent.terminate()
            agent.wait(PATIENCE)


def whole(ann, issuer, listen):
    config = {
        "OIDCDiscoveryURL": issuer, "OIDCClientID": "lictor", "OIDCClientSecret": "hush", "OIDCScopes": ["profile", "groups"],
        "AllowedRedirectURIs": [f"http://127.0.0.1:{listen}/oidc/callback"], "ClaimMappings": {"name": "name"},
        "ListClaimMappings": {"groups": "groups"}, "VerboseOIDCLogging": True,
    }
    ann.must("acl", "auth-method", "create", "-name=sso", "-type=oidc", "-max-token-ttl=1h", "-config=" + json.dumps(config))
    ann.must("acl", "policy", "create", "-name=operators", '-rules=operator = "write"')
    ann.must("acl", "binding-rule", "create", "-method=sso", "-bind-type=policy", "-bind-name=operators", '-selector="ops" in list.groups')

    person = {"login": "ann", "password": "open sesame", "answer": "deny"}
    code, said, page = ann.log_in(listen, person)
    assert code == 1 and "access_denied" in said and "You are not logged in" in page, said + page
    person["answer"] = "accept"
    code, said, page = ann.log_in(listen, person)
    assert code == 0 and "You are logged in" in page, said + page
    mine = ann.must("acl", "token", "read", "-self", "-token-file=token", CONSUL_HTTP_TOKEN="")
    assert "operators" in mine and "token created via OIDC login" in mine, mine

    ann.must("acl", "auth-method", "update", "-name=sso", "-config=" + json.dumps(config | {"BoundAudiences": ["another"]}))
    code, said, page = ann.log_in(listen, person)
    assert code == 1 and "aud claim does not match any bound audience" in said, said + page


if __name__ == "__main__":
    main()
    print("Canaille has logged an operator in")
