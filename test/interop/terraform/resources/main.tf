# Every resource of the provider hashicorp/consul that needs no second datacenter, with the arguments that users set. var.edition changes each of them.

terraform {
  required_providers {
    consul = {
      source = "hashicorp/consul"
    }
  }
}

variable "edition" {
  type    = number
  default = 1
}

variable "expires" {
  type = string
}

# Tenancy

resource "consul_admin_partition" "team" {
  name           = "team-b"
  description    = "edition ${var.edition}"
  disable_gossip = true
}

resource "consul_namespace" "shop" {
  name            = "shop"
  description     = "edition ${var.edition}"
  policy_defaults = [consul_acl_policy.read.name]
  role_defaults   = [consul_acl_role.web.name]
  meta            = { edition = var.edition }
}

resource "consul_namespace" "team" {
  name        = "orders"
  partition   = consul_admin_partition.team.name
  description = "edition ${var.edition}"
}

resource "consul_namespace_policy_attachment" "shop" {
  namespace = consul_namespace.attached.name
  policy    = consul_acl_policy.read.name
}

resource "consul_namespace_role_attachment" "shop" {
  namespace = consul_namespace.attached.name
  role      = consul_acl_role.web.name

  depends_on = [consul_namespace_policy_attachment.shop] # as for tokens below
}

resource "consul_namespace" "attached" {
  name        = "attached"
  description = "edition ${var.edition}"
  lifecycle {
    ignore_changes = [policy_defaults, role_defaults]
  }
}

# ACLs

resource "consul_acl_policy" "read" {
  name        = "Read_All"
  description = "edition ${var.edition}"
  datacenters = ["dc1"]
  rules       = <<-EOT
    service_prefix "" {
      policy = "read"
    }
    key_prefix "edition/${var.edition}/" { policy = "write" }
  EOT
}

resource "consul_acl_policy" "team" {
  name      = "write-keys"
  namespace = consul_namespace.team.name
  partition = consul_admin_partition.team.name
  rules     = "key_prefix \"${var.edition}\" { policy = \"write\" }"
}

resource "consul_acl_role" "web" {
  name        = "Web-Admins"
  description = "edition ${var.edition}"
  policies    = [consul_acl_policy.read.id]
  service_identities {
    service_name = "web"
    datacenters  = ["dc1"]
  }
  service_identities {
    service_name = "api-${var.edition}"
  }
  node_identities {
    node_name  = "web-${var.edition}"
    datacenter = "DC1"
  }
  templated_policies {
    template_name = "builtin/service"
    datacenters   = ["dc1"]
    template_variables {
      name = "web-${var.edition}"
    }
  }
}

resource "consul_acl_role" "attached" {
  name        = "attached"
  description = "edition ${var.edition}"
  lifecycle {
    ignore_changes = [policies]
  }
}

resource "consul_acl_role_policy_attachment" "attached" {
  role_id = consul_acl_role.attached.id
  policy  = consul_acl_policy.read.name
}

resource "consul_acl_token" "web" {
  accessor_id     = "6F1B3E5C-0D0A-4B9E-9C55-A0B1C2D3E4F5" # in capitals, as some generators write it
  description     = "edition ${var.edition}"
  policies        = [consul_acl_policy.read.name]
  roles           = [consul_acl_role.web.name]
  local           = false
  expiration_time = var.expires
  service_identities {
    service_name = "web-${var.edition}"
    datacenters  = ["dc1"]
  }
  node_identities {
    node_name  = "web-${var.edition}"
    datacenter = "DC1"
  }
  templated_policies {
    template_name = "builtin/node"
    template_variables {
      name = "web-${var.edition}"
    }
  }
}

resource "consul_acl_token" "team" {
  description = "edition ${var.edition}"
  policies    = [consul_acl_policy.team.name]
  namespace   = consul_namespace.team.name
  partition   = consul_admin_partition.team.name
}

resource "consul_acl_token" "attached" {
  description = "edition ${var.edition}"
  lifecycle {
    ignore_changes = [policies, roles]
  }
}

resource "consul_acl_token_policy_attachment" "attached" {
  token_id = consul_acl_token.attached.id
  policy   = consul_acl_policy.read.name
}

resource "consul_acl_token_role_attachment" "attached" {
  token_id = consul_acl_token.attached.id
  role     = consul_acl_role.web.name

  # The provider reads the token, changes it and writes all of it: two attachments at once would lose one.
  depends_on = [consul_acl_token_policy_attachment.attached]
}

resource "consul_acl_auth_method" "jwt" {
  name           = "CI"
  type           = "jwt"
  display_name   = "CI ${var.edition}"
  description    = "edition ${var.edition}"
  max_token_ttl  = "${var.edition}h"
  token_locality = "local"
  config_json = jsonencode({
    BoundAudiences       = ["consul"]
    BoundIssuer          = "https://ci.example.com"
    ClaimMappings        = { "/project/name" = "project", sub = "subject" }
    ClockSkewLeeway      = 30000000000
    ExpirationLeeway     = 5000000000
    JWTSupportedAlgs     = ["ES256"]
    JWTValidationPubKeys = [file("${path.module}/consul-agent-ca.pem")]
    ListClaimMappings    = { groups = "groups-${var.edition}" }
  })
  namespace_rule {
    selector       = "value.project != \"\""
    bind_namespace = "$${value.project}"
  }
}

resource "consul_acl_auth_method" "aws" {
  name        = "tasks"
  type        = "aws-iam"
  description = "edition ${var.edition}"
  config = { # which the provider never updates
    BoundIAMPrincipalARNs  = "arn:aws:iam::123456789012:role/web"
    EnableIAMEntityDetails = true
    ServerIDHeaderValue    = "consul.example.com"
  }
}

resource "consul_acl_binding_rule" "ci" {
  auth_method = consul_acl_auth_method.jwt.name
  description = "edition ${var.edition}"
  selector    = "value.project == \"web-${var.edition}\""
  bind_type   = "service"
  bind_name   = "ci-$${value.project}"
}

resource "consul_acl_binding_rule" "template" {
  auth_method = consul_acl_auth_method.jwt.name
  description = "edition ${var.edition}"
  bind_type   = "templated-policy"
  bind_name   = "builtin/service"
  bind_vars {
    name = "web-$${value.project}"
  }
}

# Catalog and keys

resource "consul_node" "db" {
  name    = "DB-1"
  address = "db.example.com"
  meta    = { external-node = "true", edition = var.edition }
}

resource "consul_service" "db" {
  name                = "Postgres"
  node                = consul_node.db.name
  service_id          = "Postgres-1"
  address             = "10.0.0.5"
  port                = 5432 + var.edition
  tags                = ["primary", "v${var.edition}"]
  enable_tag_override = true
  meta                = { edition = var.edition }
  weights             = { passing = 10, warning = 2 }
  check {
    check_id                          = "service:Postgres-1"
    name                              = "Postgres health check"
    notes                             = "edition ${var.edition}"
    status                            = "passing"
    http                              = "https://db.example.com:8443/health"
    method                            = "PUT"
    tls_skip_verify                   = true
    interval                          = "5s"
    timeout                           = "1.5s"
    deregister_critical_service_after = "30s"
    header {
      name  = "X-Edition"
      value = ["${var.edition}", "and"]
    }
  }
}

resource "consul_service" "plain" {
  name = "queue"
  node = consul_node.db.name
  port = 5672
  tags = ["v${var.edition}"]
}

resource "consul_catalog_entry" "cache" {
  node    = "cache"
  address = "10.0.0.6"
  service {
    id      = "redis-1"
    name    = "redis"
    address = "10.0.0.7"
    port    = 6379
    tags    = ["primary"]
  }
}

resource "consul_agent_service" "proxy" {
  name    = "squid"
  address = "10.0.0.8"
  port    = 3128
  tags    = ["v${var.edition}", "http"]
}

resource "consul_keys" "web" {
  key {
    path   = "web/edition"
    value  = var.edition
    flags  = 3
    delete = true
  }
  key {
    path   = "web/empty"
    value  = ""
    delete = true
  }
}

resource "consul_key_prefix" "web" {
  path_prefix = "config/web/"
  namespace   = consul_namespace.shop.name
  subkeys = {
    "edition"  = var.edition
    "a b/ü/:%" = " text\n"
  }
  subkey {
    path  = "password"
    value = "p${var.edition}"
    flags = 2
  }
}

resource "consul_prepared_query" "db" {
  name             = "Near-DB"
  service          = consul_service.db.name
  near             = "_agent"
  only_passing     = true
  connect          = false
  tags             = ["primary", "!old"]
  ignore_check_ids = ["noisy"]
  node_meta        = { edition = var.edition }
  service_meta     = { edition = var.edition }
  stored_token     = consul_acl_token.web.id
  dns {
    ttl = "${var.edition}m"
  }
  failover {
    nearest_n   = 3
    datacenters = ["dc2"]
  }
}

resource "consul_prepared_query" "template" {
  name    = "geo-"
  service = "$${match(1)}-${var.edition}"
  template {
    type              = "name_prefix_match"
    regexp            = "^geo-(.*?)$"
    remove_empty_tags = true
  }
}

# Operator

resource "consul_autopilot_config" "this" {
  cleanup_dead_servers      = false
  last_contact_threshold    = "${var.edition}s"
  max_trailing_logs         = 500 + var.edition
  server_stabilization_time = "1m30s"
  redundancy_zone_tag       = "zone"
  upgrade_version_tag       = "build"
  disable_upgrade_migration = true
}

resource "consul_certificate_authority" "this" {
  connect_provider = "consul"
  config_json = jsonencode({
    IntermediateCertTTL = "8760h"
    LeafCertTTL         = "${var.edition + 1}h"
    RotationPeriod      = "2160h"
  })
}
