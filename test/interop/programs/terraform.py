"""Terraform's backend consul keeps a state, and locks it."""

from server import ADDRESS, TIMEOUT, until

VERSION = "terraform", "version"

MAIN = """
terraform {
  backend "consul" {
    address      = "%s"
    scheme       = "http"
    path         = "terraform/state"
    access_token = "%s"
  }
}

resource "terraform_data" "answer" {
  input = "forty-two"
}
"""
RULES = 'key_prefix "terraform/state" { policy = "write" } session_prefix "" { policy = "write" }'


def run(server):
    server.write("terraform/main.tf", MAIN % (ADDRESS, server.token("terraform", RULES)))

    def terraform(*command, code=0):
        return server.run("terraform", "-chdir=terraform", *command, "-no-color", code=code, CHECKPOINT_DISABLE="true")
    terraform("init", "-input=false")
    with server.process("terraform", "terraform", "-chdir=terraform", "apply", CHECKPOINT_DISABLE="true") as apply:
        until("the lock of the state", lambda: "terraform/state/.lockinfo" in server.run("consul", "kv", "get", "-keys", "-separator=", "terraform/"))
        refused = terraform("plan", code=1)
        assert "Error acquiring the state lock" in refused, refused
        apply.communicate("yes\n", TIMEOUT)
        assert apply.returncode == 0
    assert "forty-two" in server.run("consul", "kv", "get", "terraform/state")
    terraform("plan", "-detailed-exitcode", f"-lock-timeout={TIMEOUT}s")
    return "the backend consul keeps a state, and locks it"
