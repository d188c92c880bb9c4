# The security group that tasks in the mesh have beside their own. It opens only the mesh's ports.
resource "aws_security_group" "tasks" {
  #checkov:skip=CKV2_AWS_5:The teams' services attach it.
  name_prefix = "${var.name}-tasks-"
  description = "Tasks in the Lictor mesh"
  vpc_id      = var.vpc
}

resource "aws_vpc_security_group_ingress_rule" "from_proxies" {
  description                  = "Other proxies"
  security_group_id            = aws_security_group.tasks.id
  referenced_security_group_id = aws_security_group.tasks.id
  from_port                    = 20000
  to_port                      = 20000
  ip_protocol                  = "tcp"
}

# The servers relay the calls of people: docs/decisions/0161-relay-for-people.md.
resource "aws_vpc_security_group_ingress_rule" "from_relay" {
  description                  = "Calls that the servers relay"
  security_group_id            = aws_security_group.tasks.id
  referenced_security_group_id = aws_security_group.server.id
  from_port                    = 20000
  to_port                      = 20000
  ip_protocol                  = "tcp"
}

resource "aws_vpc_security_group_egress_rule" "to_proxies" {
  description                  = "Other proxies"
  security_group_id            = aws_security_group.tasks.id
  referenced_security_group_id = aws_security_group.tasks.id
  from_port                    = 20000
  to_port                      = 20000
  ip_protocol                  = "tcp"
}

resource "aws_vpc_security_group_egress_rule" "tasks" {
  for_each                     = local.api_ports
  description                  = "Servers"
  security_group_id            = aws_security_group.tasks.id
  referenced_security_group_id = aws_security_group.server.id
  from_port                    = each.value.port
  to_port                      = each.value.port
  ip_protocol                  = each.value.protocol
}

resource "aws_vpc_security_group_ingress_rule" "tasks" {
  for_each                     = local.api_ports
  description                  = "Tasks in the mesh"
  security_group_id            = aws_security_group.server.id
  referenced_security_group_id = aws_security_group.tasks.id
  from_port                    = each.value.port
  to_port                      = each.value.port
  ip_protocol                  = each.value.protocol
}

# A rule in the team's own group would be deleted by each apply if that group has inline rules.
resource "aws_vpc_security_group_ingress_rule" "from_service_load_balancers" {
  for_each                     = var.service_load_balancers
  description                  = "Load balancer of services"
  security_group_id            = aws_security_group.tasks.id
  referenced_security_group_id = each.value
  from_port                    = 20080
  to_port                      = 20080
  ip_protocol                  = "tcp"
}
