# While move_from is set, the servers join the cluster of the module servers, and use its secrets and its name in Cloud Map:
# docs/older/move-servers.md.
locals {
  moving       = var.move_from == null ? 0 : 1
  moving_ports = { for name, port in local.agent_ports : name => port if var.move_from != null }
}

resource "aws_vpc_security_group_ingress_rule" "from_old_servers" {
  for_each                     = local.moving_ports
  description                  = "Servers of the module servers"
  security_group_id            = aws_security_group.server.id
  referenced_security_group_id = var.move_from.security_group
  from_port                    = each.value.port
  to_port                      = each.value.port
  ip_protocol                  = each.value.protocol

  lifecycle {
    precondition {
      condition     = local.domain == var.move_from.domain && var.datacenter == var.move_from.datacenter && var.name != var.move_from.name
      error_message = "With move_from, set domain = \"${var.move_from.domain}\", datacenter = \"${var.move_from.datacenter}\", and another name than ${var.move_from.name}."
    }

    precondition {
      condition     = var.role_path != null && var.server_id != null
      error_message = "With move_from, set role_path and server_id to what running tasks use, usually \"/consul-ecs/\" and \"\"."
    }

    precondition {
      condition     = var.trust_tags != null
      error_message = "With move_from, set trust_tags: false admits the same roles as today, and true also those with the tag lictor.cluster."
    }

    precondition {
      condition     = (var.secrets == null) != (var.move_from.secrets == null) && var.restore_from == null
      error_message = "With move_from, set secrets only if the module servers has them, and do not set restore_from."
    }
  }
}

resource "aws_vpc_security_group_ingress_rule" "to_old_servers" {
  for_each                     = local.moving_ports
  description                  = "Servers of the module control-plane"
  security_group_id            = var.move_from.security_group
  referenced_security_group_id = aws_security_group.server.id
  from_port                    = each.value.port
  to_port                      = each.value.port
  ip_protocol                  = each.value.protocol
}
