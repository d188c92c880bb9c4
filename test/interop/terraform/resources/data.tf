# Data sources.

data "consul_acl_auth_method" "jwt" {
  name = consul_acl_auth_method.jwt.name
}

data "consul_acl_policy" "read" {
  name = consul_acl_policy.read.name
}

data "consul_acl_role" "web" {
  name = consul_acl_role.web.name
}

data "consul_acl_token" "web" {
  accessor_id = consul_acl_token.web.accessor_id
}

data "consul_acl_token_secret_id" "web" {
  accessor_id = consul_acl_token.web.accessor_id
}

data "consul_agent_config" "this" {}

data "consul_agent_self" "this" {}

data "consul_autopilot_health" "this" {}

data "consul_catalog_nodes" "all" {
  query_options {
    node_meta = { external-node = "true" }
  }
}

data "consul_catalog_service" "db" {
  name   = consul_service.db.name
  filter = "ServiceTags contains primary"
}

data "consul_catalog_services" "all" {
  query_options {
    allow_stale        = false
    require_consistent = true
  }
}

data "consul_config_entry" "gateway" {
  kind = consul_config_entry.gateway.kind
  name = consul_config_entry.gateway.name
}

data "consul_datacenters" "all" {}

data "consul_key_prefix" "web" {
  path_prefix = consul_key_prefix.web.path_prefix
  namespace   = consul_namespace.shop.name
}

data "consul_keys" "web" {
  key {
    name = "edition"
    path = "web/edition"
  }
  key {
    name    = "missing"
    path    = "web/missing"
    default = "none"
  }
}

data "consul_nodes" "all" {}

data "consul_service" "db" {
  name = consul_service.db.name
}

data "consul_service_health" "db" {
  name    = consul_service.db.name
  passing = true
}

data "consul_services" "all" {}
