data "aws_subnet" "server" {
  count = length(var.subnets)
  id    = var.subnets[count.index]
}

# Terraform reads it during the apply if the VPC is new or changes. The servers wait for it.
data "aws_vpc" "checked" {
  count = var.check_vpc ? 1 : 0
  id    = var.vpc

  lifecycle {
    postcondition {
      condition     = alltrue([for subnet in data.aws_subnet.server : subnet.vpc_id == var.vpc])
      error_message = "subnets must all be in one VPC, ${var.vpc}."
    }

    postcondition {
      condition     = self.enable_dns_support && self.enable_dns_hostnames
      error_message = "Tasks find the servers in a private DNS zone: turn on DNS resolution and DNS hostnames in ${var.vpc}."
    }
  }
}

locals {
  zones = { for subnet in data.aws_subnet.server : subnet.availability_zone => subnet.id... }
}

check "zones" {
  assert {
    condition     = length(keys(local.zones)) >= 3
    error_message = "The subnets span fewer than three availability zones (${join(", ", keys(local.zones))}). The loss of one zone can stop a majority of the servers."
  }
}

# A subnet has the owner of its VPC, and reading it needs no further permission.
check "shared_vpc" {
  assert {
    condition = var.cloud_map_namespace != null || length([
      for subnet in data.aws_subnet.server : subnet.id if subnet.owner_id != data.aws_caller_identity.current.account_id
    ]) == 0
    error_message = "Another account owns ${var.vpc}, so Route 53 will refuse to create the zone ${local.domain} there. Set cloud_map_namespace: see \"A shared VPC\" in docs/ecs/terraform.md."
  }
}

resource "aws_service_discovery_private_dns_namespace" "server" {
  count = var.cloud_map_namespace == null ? 1 : 0
  name  = local.domain
  vpc   = var.vpc

  # IAM is eventually consistent. Route 53 takes longer to create the zone than new policies need to take effect, so the first tasks
  # do not start before that.
  depends_on = [module.execution, aws_iam_role_policy.server]
}

resource "aws_service_discovery_service" "server" {
  count         = 1 # states have it at the index 0
  name          = split(".", local.address)[0]
  force_destroy = true # stopping tasks may still be registered

  dns_config {
    namespace_id   = var.cloud_map_namespace == null ? aws_service_discovery_private_dns_namespace.server[0].id : var.cloud_map_namespace.id
    routing_policy = "MULTIVALUE"

    dns_records {
      ttl  = 10
      type = "A"
    }
  }

  # Deprecated, but without an argument the provider leaves the block out, and then replaces the service each time.
  health_check_custom_config {
    failure_threshold = 1
  }
}

resource "aws_security_group" "server" {
  #checkov:skip=CKV_AWS_382:The module cannot know the addresses of AWS's APIs, registries, identity providers and peers.
  name_prefix = "${var.name}-"
  description = "Lictor servers"
  vpc_id      = var.vpc
}

locals {
  api_ports   = { https = { port = 8501, protocol = "tcp" }, grpc = { port = 8503, protocol = "tcp" } }
  agent_ports = { server = { port = 8300, protocol = "tcp" }, gossip = { port = 8301, protocol = "tcp" }, gossip_udp = { port = 8301, protocol = "udp" } }

  ingress = merge(
    { for p in setproduct(keys(local.api_ports), distinct(concat(var.clients, var.agent_clients))) : "${p[0]} ${p[1]}" => merge(local.api_ports[p[0]], { cidr = p[1], group = null }) },
    { for p in setproduct(keys(local.agent_ports), distinct(var.agent_clients)) : "${p[0]} ${p[1]}" => merge(local.agent_ports[p[0]], { cidr = p[1], group = null }) },
    { for p in setproduct(keys(local.api_ports), keys(var.client_security_groups)) : "${p[0]} ${p[1]}" => merge(local.api_ports[p[0]], { cidr = null, group = var.client_security_groups[p[1]] }) },
  )
}

resource "aws_vpc_security_group_ingress_rule" "clients" {
  for_each                     = local.ingress
  description                  = each.key
  security_group_id            = aws_security_group.server.id
  cidr_ipv4                    = each.value.cidr
  referenced_security_group_id = each.value.group
  from_port                    = each.value.port
  to_port                      = each.value.port
  ip_protocol                  = each.value.protocol
}

resource "aws_vpc_security_group_ingress_rule" "servers" {
  description                  = "Other servers"
  security_group_id            = aws_security_group.server.id
  referenced_security_group_id = aws_security_group.server.id
  ip_protocol                  = "-1"
}

#trivy:ignore:AWS-0104 The module cannot know the addresses of AWS's APIs, registries, identity providers and peers.
resource "aws_vpc_security_group_egress_rule" "all" {
  description       = "AWS, identity providers, client agents and peers"
  security_group_id = aws_security_group.server.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}
