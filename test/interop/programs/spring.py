"""A Spring Cloud application that reads its configuration from the KV store and registers itself."""

import os
import time

from server import get, until

JAR = os.environ["SPRING_JAR"]
VERSION = "sh", "-c", f"jar tf {JAR} | grep spring-cloud-consul-config"

# Besides config/shop/, Spring Cloud watches three prefixes that are empty here, one after the other. If queries on them ended only with
# the time that they may take, no changed key would arrive.
SETTINGS = """
spring.application.name = shop
spring.config.import = consul:
spring.cloud.consul.host = 127.0.0.1
spring.cloud.consul.config.watch.wait-time = 600
spring.cloud.consul.config.acl-token = %(token)s
spring.cloud.consul.discovery.acl-token = %(token)s
spring.cloud.consul.discovery.hostname = 127.0.0.1
spring.cloud.consul.discovery.health-check-interval = 1s
server.address = 127.0.0.1
"""
RULES = 'key_prefix "config/" { policy = "read" } service "shop" { policy = "write" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'


def run(server):
    server.write("application.properties", SETTINGS % {"token": server.token("spring", RULES)})
    server.run("consul", "kv", "put", "config/shop/greeting", "hello")
    with server.process("spring", "java", "-XX:TieredStopAtLevel=1", "-jar", JAR):
        [instance] = until("a healthy service", lambda: server.instances("shop"))
        url = f"http://{instance['Address']}:{instance['Port']}/greeting"
        assert get(url) == "hello"
        took = []
        for greeting in "good morning", "good day", "good evening":
            server.run("consul", "kv", "put", "config/shop/greeting", greeting)
            started = time.monotonic()
            until("a changed key", lambda: get(url) == greeting)
            took.append(f"{time.monotonic() - started:.1f} s")
    until("the end of the service", lambda: not server.instances("shop"))
    return f"an application is registered, and has changed keys after {', '.join(took)}"
