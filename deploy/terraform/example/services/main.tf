# demo-web, which calls demo-api. The only way to demo-api is its proxy, which enforces intentions.
locals {
  # Without a prefix the demo would get the calls and the intentions of a team's own web and api. A state from before the tag keeps
  # those names, for which it has intentions.
  prefix = try(aws_security_group.outbound.tags["lictor:demo-prefix"], "")

  services = {
    api = { upstreams = [], address = "127.0.0.1:9090", groups = [] }
    web = { upstreams = ["${local.prefix}api:1234"], address = "0.0.0.0:9090", groups = aws_security_group.web[*].id }
  }
}

module "service" {
  for_each         = { for key, service in local.services : key => service if var.enabled }
  source           = "../service"
  mesh             = var.mesh
  name             = "${local.prefix}${each.key}"
  ecs_name         = "${var.mesh.cluster}-demo-${each.key}" # a family spans the region
  image            = var.image
  address          = each.value.address
  upstreams        = each.value.upstreams
  cluster          = var.cluster
  subnets          = var.subnets
  security_groups  = concat([aws_security_group.outbound.id], each.value.groups)
  assign_public_ip = var.assign_public_ip
}

resource "aws_security_group" "outbound" {
  #checkov:skip=CKV_AWS_382:Registries and AWS's APIs have no fixed addresses.
  #checkov:skip=CKV2_AWS_5:The module service attaches it.
  name_prefix = "mesh-outbound-"
  description = "Outbound traffic of the example"
  vpc_id      = var.vpc
  tags        = { "lictor:demo-prefix" = "demo-" }

  lifecycle {
    ignore_changes = [tags["lictor:demo-prefix"]]
  }
}

#trivy:ignore:AWS-0104 Registries and AWS's APIs have no fixed addresses.
resource "aws_vpc_security_group_egress_rule" "all" {
  description       = "Registries and AWS"
  security_group_id = aws_security_group.outbound.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}

resource "aws_security_group" "web" {
  #checkov:skip=CKV2_AWS_5:The module service attaches it.
  count       = var.enabled ? 1 : 0
  name_prefix = "mesh-web-"
  description = "The entry to the example"
  vpc_id      = var.vpc
}

# The tunnel of lictor connect -service demo-web ends in a server's task.
resource "aws_vpc_security_group_ingress_rule" "operators" {
  count                        = var.enabled ? 1 : 0
  description                  = "lictor connect"
  security_group_id            = aws_security_group.web[0].id
  referenced_security_group_id = var.servers_security_group
  from_port                    = 9090
  to_port                      = 9090
  ip_protocol                  = "tcp"
}

output "security_groups" {
  description = "IDs of the security groups for further tasks in the mesh."
  value       = [var.mesh.task_security_group, aws_security_group.outbound.id]
}
