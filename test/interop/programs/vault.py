"""Vault stores its data in the KV store, registers itself, and creates tokens for others."""

import json

from server import ADDRESS, get, until

VERSION = "vault", "version"

SETTINGS = """
storage "consul" {
  address = "%s"
  path    = "vault/"
  token   = "%s"
}
listener "tcp" {
  address     = "127.0.0.1:8200"
  tls_disable = true
}
api_addr      = "http://127.0.0.1:8200"
disable_mlock = true
"""
RULES = 'key_prefix "vault/" { policy = "write" } service "vault" { policy = "write" } agent_prefix "" { policy = "read" } session_prefix "" { policy = "write" }'


def run(server):
    settings = server.write("vault.hcl", SETTINGS % (ADDRESS, server.token("vault", RULES)))
    with server.process("vault", "vault", "server", "-config", settings):
        def vault(*command, token=""):
            return server.run("vault", *command, VAULT_ADDR="http://127.0.0.1:8200", VAULT_TOKEN=token)
        until("Vault's API", lambda: get("http://127.0.0.1:8200/v1/sys/seal-status"))
        keys = json.loads(vault("operator", "init", "-key-shares=1", "-key-threshold=1", "-format=json"))
        root = keys["root_token"]
        vault("operator", "unseal", keys["unseal_keys_b64"][0])
        until("an active Vault", lambda: any("active" in one["Tags"] for one in server.instances("vault")))

        vault("secrets", "enable", "kv", token=root)
        vault("kv", "put", "kv/shop", "password=hush", token=root)
        assert vault("kv", "get", "-field=password", "kv/shop", token=root) == "hush"

        management = json.loads(server.run("consul", "acl", "token", "create", "-policy-name=global-management", "-format=json"))["SecretID"]
        vault("secrets", "enable", "consul", token=root)
        vault("write", "consul/config/access", "address=" + ADDRESS, "token=" + management, token=root)
        vault("write", "consul/roles/vault", "consul_policies=vault", token=root)
        lease = json.loads(vault("read", "-format=json", "consul/creds/vault", token=root))
        token = ["consul", "acl", "token", "read", "-id", lease["data"]["accessor"]]
        assert "vault" in server.run(*token)
        vault("lease", "revoke", "-sync", lease["lease_id"], token=root)
        assert lease["data"]["accessor"] not in server.run("consul", "acl", "token", "list")
    return "stores its data, registers itself, and creates and deletes tokens with its secrets engine"
