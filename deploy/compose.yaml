# Three servers with mutual TLS, encrypted gossip and ACLs, and two services with a sidecar each: web calls api through
# the mesh. The servers take no request without a token, and the API is published on this machine only.
#
#   export VERSION=$(docker load -i dist/consul_*_linux_amd64.image.tar | sed 's/.*://')
#   docker compose -f deploy/compose.yaml up --detach --wait
#   curl http://127.0.0.1:9090/api
#   docker compose -f deploy/compose.yaml exec server1 cat /shared/management-token   # to log in at http://127.0.0.1:8500/ui/
#   docker compose -f deploy/compose.yaml exec -e CONSUL_HTTP_TOKEN_FILE=/shared/management-token server1 consul intention create -replace -deny web api
#   docker compose -f deploy/compose.yaml down --volumes
#
# HTTP_PORT, HTTPS_PORT and WEB_PORT replace the ports 8500, 8501 and 9090 of this machine. Docker chooses a free port for an
# empty one, and docker compose port prints it.

x-lictor: &lictor
  image: consul:${VERSION:-0.8.0}
  volumes: ["shared:/shared:ro"]
  healthcheck: {interval: 2s}

x-server: &server
  <<: *lictor
  depends_on: {secrets: {condition: service_completed_successfully}}
  command: [agent, -server, -bootstrap-expect=3, -client=0.0.0.0, -config-file=/shared/common.hcl, -config-file=/shared/server.hcl]

x-agent: &agent
  <<: *lictor
  depends_on: {tokens: {condition: service_completed_successfully}}

services:
  # Creates the CA, a certificate for the servers, the gossip key and the tokens, once.
  secrets:
    <<: *lictor
    volumes: ["shared:/consul/config"]
    working_dir: /consul/config
    entrypoint: [sh, -ec]
    command:
      - |
        [ ! -e common.hcl ] || exit 0
        consul tls ca create
        consul tls cert create -server
        for name in management web api; do tr -d '\n' < /proc/sys/kernel/random/uuid > $$name-token; done
        for name in web api; do
          cat > $$name.hcl << END
          auto_encrypt { tls = true }
          acl { tokens { agent = "$$(cat $$name-token)", default = "$$(cat $$name-token)" } }
        END
        done
        cat > server.hcl << END
          ports { https = 8501, grpc_tls = 8503 }
          tls {
            defaults { cert_file = "/shared/dc1-server-consul-0.pem", key_file = "/shared/dc1-server-consul-0-key.pem" }
            internal_rpc { verify_incoming = true }
          }
          auto_encrypt { allow_tls = true }
          ui_config { enabled = true }
          acl { tokens { initial_management = "$$(cat management-token)" } }
        END
        cat > common.hcl << END
          encrypt    = "$$(consul keygen)"
          retry_join = ["server1", "server2", "server3"]
          tls {
            defaults { ca_file = "/shared/consul-agent-ca.pem", verify_outgoing = true }
            internal_rpc { verify_server_hostname = true }
          }
          acl { enabled = true, default_policy = "deny" }
        END
        rm consul-agent-ca-key.pem

  server1:
    <<: *server
    hostname: server1
    ports: ["127.0.0.1:${HTTP_PORT-8500}:8500", "127.0.0.1:${HTTPS_PORT-8501}:8501"]
  server2:
    <<: *server
    hostname: server2
  server3:
    <<: *server
    hostname: server3

  # Creates a token for each service, which its agent uses too, and the intention that allows the call.
  tokens:
    <<: *lictor
    depends_on: {server1: {condition: service_healthy}}
    environment: {CONSUL_HTTP_ADDR: "server1:8500", CONSUL_HTTP_TOKEN_FILE: /shared/management-token}
    entrypoint: [sh, -ec]
    command:
      - |
        for name in web api; do
          consul acl token read -self -token-file /shared/$$name-token > /dev/null 2>&1 ||
            consul acl token create -secret "$$(cat /shared/$$name-token)" -service-identity $$name -node-identity $$name:dc1 > /dev/null
        done
        consul intention create -replace -allow web api

  # A service, its proxy and its agent share one network, as the containers of an ECS task do.
  api:
    <<: *agent
    hostname: api
    command: [agent, -config-file=/shared/common.hcl, -config-file=/shared/api.hcl]
    environment:
      CONSUL_LOCAL_CONFIG: >-
        {"service": {"name": "api", "port": 9090, "connect": {"sidecar_service": {}}}}
  api-service:
    <<: *lictor
    network_mode: service:api
    command: [lictor, demo-service, -name, api, "127.0.0.1:9090"]
  api-proxy:
    <<: *lictor
    network_mode: service:api
    depends_on: {api: {condition: service_healthy}}
    command: [connect, proxy, -sidecar-for, api, -token-file, /shared/api-token]

  web:
    <<: *agent
    hostname: web
    ports: ["127.0.0.1:${WEB_PORT-9090}:9090"]
    command: [agent, -config-file=/shared/common.hcl, -config-file=/shared/web.hcl]
    environment:
      CONSUL_LOCAL_CONFIG: >-
        {"service": {"name": "web", "port": 9090, "connect": {"sidecar_service": {"proxy": {
        "upstreams": [{"destination_name": "api", "local_bind_port": 9191}]}}}}}
  web-service:
    <<: *lictor
    network_mode: service:web
    command: [lictor, demo-service, -name, web, -upstream, "api=127.0.0.1:9191", "0.0.0.0:9090"]
  web-proxy:
    <<: *lictor
    network_mode: service:web
    depends_on: {web: {condition: service_healthy}}
    command: [connect, proxy, -sidecar-for, web, -token-file, /shared/web-token]

volumes:
  shared:
