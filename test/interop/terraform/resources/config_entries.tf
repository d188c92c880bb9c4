# Config entries: with the resources for some kinds, and every other kind with consul_config_entry.

resource "consul_config_entry_service_defaults" "web" {
  name                        = "web"
  protocol                    = "http"
  balance_inbound_connections = "exact_balance"
  local_connect_timeout_ms    = 5000 + var.edition
  local_request_timeout_ms    = 10000
  max_inbound_connections     = 100
  mode                        = "transparent"
  mutual_tls_mode             = "strict"
  external_sni                = "web.example.com"
  meta                        = { edition = var.edition }
  expose {
    checks = true
    paths {
      path            = "/health"
      local_path_port = 8080
      listener_port   = 21500
      protocol        = "http2"
    }
  }
  mesh_gateway {
    mode = "local"
  }
  transparent_proxy {
    outbound_listener_port = 15001
    dialed_directly        = true
  }
  upstream_config {
    defaults {
      protocol                     = "http"
      connect_timeout_ms           = 5000 + var.edition
      balance_outbound_connections = "exact_balance"
      limits {
        max_connections         = 3
        max_pending_requests    = 4
        max_concurrent_requests = 5
      }
      passive_health_check {
        interval                  = "10s"
        max_failures              = 2
        enforcing_consecutive_5xx = 50
        max_ejection_percent      = 30
        base_ejection_time        = "30s"
      }
      mesh_gateway {
        mode = "remote"
      }
    }
    overrides {
      name               = "api"
      protocol           = "grpc"
      connect_timeout_ms = 2000
      limits {
        max_connections         = 7
        max_pending_requests    = 8
        max_concurrent_requests = 9
      }
      passive_health_check {
        interval                  = "1s"
        max_failures              = 5
        enforcing_consecutive_5xx = 100
        max_ejection_percent      = 10
        base_ejection_time        = "5s"
      }
      mesh_gateway {
        mode = "local"
      }
    }
  }
  envoy_extensions {
    name = "builtin/lua"
    arguments = {
      ProxyType = "connect-proxy"
      Listener  = "inbound"
      Script    = "function envoy_on_request(handle) end -- ${var.edition}"
    }
  }
}

resource "consul_config_entry_service_defaults" "api" {
  for_each = toset(["api", "api-beta", "legacy"])
  name     = each.key
  protocol = "http"
  meta     = { edition = var.edition }
  expose {
    checks = false
  }
  mesh_gateway {
    mode = ""
  }
  transparent_proxy {
    dialed_directly        = false
    outbound_listener_port = 0
  }
}

resource "consul_config_entry_service_defaults" "external" {
  name     = "stripe"
  protocol = "tcp"
  meta     = { edition = var.edition }
  destination {
    addresses = ["api.stripe.com", "files.stripe.com"]
    port      = 443
  }
  expose {
    checks = false
  }
  mesh_gateway {
    mode = ""
  }
  transparent_proxy {
    dialed_directly        = false
    outbound_listener_port = 0
  }
}

resource "consul_config_entry_service_resolver" "web" {
  name            = consul_config_entry_service_defaults.web.name
  default_subset  = "v1"
  connect_timeout = "15s"
  request_timeout = "${var.edition}m0s"
  meta            = { edition = var.edition }
  subsets {
    name         = "v1"
    filter       = "Service.Meta.version == v1"
    only_passing = true
  }
  subsets {
    name         = "v2"
    filter       = "Service.Meta.version == v2"
    only_passing = false
  }
  failover {
    subset_name = "v2"
    service     = consul_config_entry_service_defaults.api["api"].name
  }
  failover {
    subset_name = "*"
    targets {
      service = consul_config_entry_service_defaults.api["api"].name
    }
    targets {
      service_subset = "v2"
    }
  }
  load_balancer {
    policy = "ring_hash"
    ring_hash_config {
      minimum_ring_size = 1024
      maximum_ring_size = 8192
    }
    hash_policies {
      field       = "header"
      field_value = "x-user"
      terminal    = true
    }
    hash_policies {
      source_ip = true
    }
    hash_policies { # cookie_config cannot be used: the provider reads its path from the TTL
      field       = "cookie"
      field_value = "session"
    }
  }
}

resource "consul_config_entry_service_resolver" "old" {
  name            = consul_config_entry_service_defaults.api["legacy"].name
  connect_timeout = "5s"
  request_timeout = "0s"
  meta            = { edition = var.edition }
  redirect {
    service        = consul_config_entry_service_resolver.web.name
    service_subset = "v1"
  }
}

resource "consul_config_entry_service_splitter" "api" {
  name = consul_config_entry_service_defaults.api["api"].name
  meta = { edition = var.edition }
  splits {
    weight  = 90.5
    service = consul_config_entry_service_defaults.api["api"].name
    request_headers {
      add    = { "x-edition" = var.edition }
      set    = { "x-split" = "main" }
      remove = ["x-old"]
    }
    response_headers {
      set    = { "x-split" = "main" }
      remove = ["server"]
    }
  }
  splits {
    weight  = 9.5
    service = consul_config_entry_service_defaults.api["api-beta"].name
  }
}

resource "consul_config_entry_service_router" "web" {
  name = consul_config_entry_service_resolver.web.name
  meta = { edition = var.edition }
  routes {
    match {
      http {
        path_prefix = "/v${var.edition}/"
        methods     = ["GET", "POST"]
        header {
          name   = "x-debug"
          exact  = "1"
          invert = true
        }
        header {
          name    = "authorization"
          present = true
        }
        query_param {
          name  = "user"
          regex = "^[0-9]+$"
        }
      }
    }
    destination {
      service                  = consul_config_entry_service_splitter.api.name
      prefix_rewrite           = "/"
      request_timeout          = "10s"
      idle_timeout             = "1m0s"
      num_retries              = 3
      retry_on_connect_failure = true
      retry_on                 = ["5xx", "reset"]
      retry_on_status_codes    = [401, 503]
      request_headers {
        add    = { "x-edition" = var.edition }
        remove = ["cookie"]
      }
    }
  }
  routes {
    match {
      http {
        path_exact = "/old"
      }
    }
    destination {
      service_subset = "v2"
    }
  }
}

resource "consul_config_entry_service_intentions" "web" {
  name = consul_config_entry_service_defaults.web.name
  meta = { edition = var.edition }
  jwt {
    providers {
      name = consul_config_entry.entry["jwt-provider/login"].name
      verify_claims {
        path  = ["perms", "role"]
        value = "admin"
      }
    }
  }
  sources {
    name        = "api"
    action      = "allow"
    type        = "consul"
    precedence  = 9
    description = "edition ${var.edition}"
  }
  sources {
    name       = "batch"
    namespace  = consul_namespace.shop.name
    type       = "consul"
    precedence = 9
    permissions {
      action = "deny"
      http {
        path_exact = "/admin"
        methods    = ["POST"]
      }
    }
    permissions {
      action = "allow"
      http {
        path_exact = "/v${var.edition}"
        methods    = ["GET", "HEAD"]
      }
    }
  }
  sources {
    name       = "*"
    action     = "deny"
    type       = "consul"
    precedence = 8
  }
}

resource "consul_intention" "api" {
  source_name      = "web"
  destination_name = consul_config_entry_service_defaults.api["api"].name
  action           = var.edition == 1 ? "allow" : "deny"
  description      = "edition ${var.edition}"
  meta             = { edition = var.edition }
}

locals {
  entries = {
    "proxy-defaults/global" = {
      AccessLogs           = { Enabled = true, Type = "file", Path = "/dev/stdout" }
      Config               = { connect_timeout_ms = 1000 + var.edition, envoy_stats_tags = ["team=a"] }
      Expose               = { Paths = [{ ListenerPort = 21500, LocalPathPort = 8080, Path = "/health", Protocol = "http" }] }
      FailoverPolicy       = { Mode = "sequential" }
      MeshGateway          = { Mode = "local" }
      Meta                 = { edition = tostring(var.edition) }
      Mode                 = "direct"
      MutualTLSMode        = "strict"
      PrioritizeByLocality = { Mode = "none" }
      TransparentProxy     = { OutboundListenerPort = 15001 }
    }
    "mesh/mesh" = {
      HTTP             = { SanitizeXForwardedClientCert = true }
      Meta             = { edition = tostring(var.edition) }
      TLS              = { Incoming = { TLSMinVersion = "TLSv1_2", CipherSuites = ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"] } }
      TransparentProxy = { MeshDestinationsOnly = true }
    }
    "exported-services/default" = {
      Services = [{ Name = "web", Namespace = "default", Consumers = [{ Partition = consul_admin_partition.team.name }] }]
      Meta     = { edition = tostring(var.edition) }
    }
    "jwt-provider/login" = {
      Issuer           = "https://login.example.com"
      Audiences        = ["shop-${var.edition}"]
      ClockSkewSeconds = 30
      Forwarding       = { HeaderName = "x-user", PadForwardPayloadHeader = true }
      JSONWebKeySet    = { Remote = { URI = "https://login.example.com/keys", FetchAsynchronously = true, CacheDuration = "10m", RequestTimeoutMs = 500 } }
      Locations        = [{ Header = { Name = "Authorization", ValuePrefix = "Bearer ", Forward = true } }, { QueryParam = { Name = "token" } }]
    }
    "ingress-gateway/ingress" = {
      TLS      = { Enabled = true, TLSMinVersion = "TLSv1_2" }
      Defaults = { MaxConnections = 100 + var.edition, MaxPendingRequests = 10, MaxConcurrentRequests = 20 }
      Listeners = [
        { Port = 8080, Protocol = "http", Services = [{ Name = "web", Hosts = ["www.example.com"], RequestHeaders = { Set = { x-gateway = "1" } } }] },
        { Port = 8443, Protocol = "tcp", Services = [{ Name = "stripe" }] }
      ]
    }
    "terminating-gateway/egress" = {
      Meta     = { edition = tostring(var.edition) }
      Services = [{ Name = "postgres", CAFile = "/etc/ssl/ca.pem", SNI = "db.example.com" }, { Name = "*" }]
    }
    "file-system-certificate/files" = {
      Certificate = "/etc/ssl/api.pem"
      PrivateKey  = "/etc/ssl/api-${var.edition}.key"
    }
    "inline-certificate/inline" = {
      Certificate = file("${path.module}/consul-agent-ca.pem")
      PrivateKey  = file("${path.module}/consul-agent-ca-key.pem")
      Meta        = { edition = tostring(var.edition) }
    }
  }
}

resource "consul_config_entry" "entry" {
  for_each    = local.entries
  kind        = split("/", each.key)[0]
  name        = split("/", each.key)[1]
  config_json = jsonencode(each.value)
  depends_on  = [consul_config_entry_service_defaults.web]
}

resource "consul_config_entry" "gateway" {
  kind = "api-gateway"
  name = "public"
  config_json = jsonencode({
    Listeners = [
      { Name = "https", Port = 8443, Protocol = "http", Hostname = "*.example.com", TLS = { MinVersion = "TLSv1_2", Certificates = [{ Kind = "inline-certificate", Name = "inline" }] } },
      { Name = "tcp", Port = 9000 + var.edition, Protocol = "tcp" }
    ]
  })
  depends_on = [consul_config_entry.entry]
}

resource "consul_config_entry" "http_route" {
  kind = "http-route"
  name = "shop"
  config_json = jsonencode({
    Parents   = [{ Kind = "api-gateway", Name = consul_config_entry.gateway.name, SectionName = "https" }]
    Hostnames = ["shop.example.com"]
    Rules = [{
      Filters  = { URLRewrite = { Path = "/" }, Headers = [{ Set = { x-edition = tostring(var.edition) } }] }
      Matches  = [{ Path = { Match = "prefix", Value = "/v${var.edition}" }, Method = "GET", Headers = [{ Match = "exact", Name = "x", Value = "y" }] }]
      Services = [{ Name = consul_config_entry_service_router.web.name, Weight = 90 }, { Name = consul_config_entry_service_splitter.api.name, Weight = 10 }]
    }]
  })
}

resource "consul_config_entry" "tcp_route" {
  kind = "tcp-route"
  name = "stripe"
  config_json = jsonencode({
    Meta     = { edition = tostring(var.edition) }
    Parents  = [{ Kind = "api-gateway", Name = consul_config_entry.gateway.name, SectionName = "tcp" }]
    Services = [{ Name = consul_config_entry_service_defaults.external.name }]
  })
}
