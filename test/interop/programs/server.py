"""A server of Lictor with ACLs, and the processes that a test starts beside it."""

import contextlib
import http.client
import json
import os
import signal
import subprocess
import time
import urllib.error
import urllib.request

ADDRESS = "127.0.0.1:8500"
MANAGEMENT = "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"
TIMEOUT = 120  # seconds for what takes one or two on an idle machine


class Server:
    def __init__(self, directory):
        self.directory = directory
        self.env = {"PATH": os.environ["PATH"], "HOME": directory, "TMPDIR": directory, "LANG": "C.UTF-8"}

    @contextlib.contextmanager
    def running(self):
        settings = self.write("server.json", json.dumps({
            "server": True, "bootstrap_expect": 1, "data_dir": self.directory + "/data", "bind_addr": "127.0.0.1",
            "ports": {"dns": 8600}, "acl": {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": MANAGEMENT}}}))
        with self.process("server", "consul", "agent", "-config-file", settings):
            until("a leader", lambda: ":" in get(f"http://{ADDRESS}/v1/status/leader"))
            yield

    def write(self, name, text):
        """Writes a file and returns its path."""
        path = os.path.join(self.directory, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as file:
            file.write(text)
        return path

    def run(self, *command, code=0, **env):
        """Runs a command as an operator, checks its exit code, and returns its output, or its errors if it is to fail."""
        env = self.env | {"CONSUL_HTTP_ADDR": ADDRESS, "CONSUL_HTTP_TOKEN": MANAGEMENT} | env
        done = subprocess.run(command, env=env, cwd=self.directory, capture_output=True, text=True, timeout=TIMEOUT)
        assert done.returncode == code, f"{' '.join(command)}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stderr if code else done.stdout

    def token(self, name, rules):
        """Creates a token with a policy, and returns its secret."""
        self.run("consul", "acl", "policy", "create", "-name=" + name, "-rules=" + rules)
        return json.loads(self.run("consul", "acl", "token", "create", "-policy-name=" + name, "-format=json"))["SecretID"]

    def instances(self, service):
        """Returns the healthy instances of a service."""
        found = json.loads(get(f"http://{ADDRESS}/v1/health/service/{service}?passing", {"X-Consul-Token": MANAGEMENT}))
        return [one["Service"] for one in found]

    @contextlib.contextmanager
    def process(self, name, *command, **env):
        """Runs a command in the background, without the operator's token. If the test fails meanwhile, the end of its output is printed."""
        path = os.path.join(self.directory, name + ".log")
        with open(path, "w") as log:
            started = subprocess.Popen(command, env=self.env | env, cwd=self.directory, text=True, stdin=subprocess.PIPE, stdout=log, stderr=log)
        try:
            yield started
        except BaseException:
            with open(path) as log:
                print(f"-- the last output of {name}:\n{log.read()[-6000:]}", flush=True)
            raise
        finally:
            started.send_signal(signal.SIGTERM)
            started.wait(TIMEOUT)


def until(what, condition):
    """Returns the first true result of condition. Until then it may fail."""
    end, last = time.monotonic() + TIMEOUT, None
    while time.monotonic() < end:
        try:
            if result := condition():
                return result
        except (AssertionError, OSError, ValueError, http.client.HTTPException, subprocess.SubprocessError) as error:
            last = error
        time.sleep(0.05)
    raise AssertionError(f"not within {TIMEOUT} s: {what} ({last})")


def get(url, headers={}, data=None, method=None):
    """Returns the body of a response."""
    request = urllib.request.Request(url, headers=headers, data=data, method=method)
    with urllib.request.urlopen(request, timeout=TIMEOUT) as response:
        return response.read().decode()
