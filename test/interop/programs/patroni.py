"""Patroni replicates PostgreSQL, and the second member takes over when the first ends."""

import contextlib
import os

from server import ADDRESS, get, until

VERSION = "patroni", "--version"

SETTINGS = """
scope: database
name: %(name)s
consul:
  host: %(address)s
  token: %(token)s
  register_service: true
restapi:
  listen: 127.0.0.1:%(api)d
bootstrap:
  dcs:
    loop_wait: 1
postgresql:
  listen: 127.0.0.1:%(port)d
  data_dir: %(directory)s/data
  basebackup:
    - checkpoint: fast
  pgpass: %(directory)s/pgpass
  parameters:
    unix_socket_directories: %(directory)s
  pg_hba:
    - host all all 127.0.0.1/32 trust
    - host replication all 127.0.0.1/32 trust
  authentication:
    superuser:
      username: postgres
    replication:
      username: replicator
"""
RULES = 'key_prefix "service/database" { policy = "write" } session_prefix "" { policy = "write" } service "database" { policy = "write" } node_prefix "" { policy = "read" } agent_prefix "" { policy = "read" }'


def run(server):
    token = server.token("patroni", RULES)

    def member(name, port):
        directory = os.path.join(server.directory, name)
        settings = server.write(f"{name}/patroni.yaml", SETTINGS % {
            "name": name, "address": ADDRESS, "token": token, "api": port + 1, "port": port, "directory": directory})
        return server.process(name, "unshare", "--map-user=1000", "patroni", settings)  # PostgreSQL does not start as root

    def sql(port, statement):
        return server.run("psql", "-h127.0.0.1", f"-p{port}", "-Upostgres", "-tAc", statement).strip()

    with contextlib.ExitStack() as remaining:
        with member("first", 5432):
            until("a leader", lambda: get("http://127.0.0.1:5433/primary"))
            sql(5432, "create table item as select 'kept' as name")
            remaining.enter_context(member("second", 5442))
            until("a replica", lambda: get("http://127.0.0.1:5443/replica"))
        until("another leader", lambda: sql(5442, "select pg_is_in_recovery()") == "f")
        until("its address in the catalog", lambda: [one["Port"] for one in server.instances("database") if "primary" in one["Tags"]] == [5442])
        assert sql(5442, "select name from item") == "kept"
    return "has a leader and a replica, which takes over when the leader ends"
