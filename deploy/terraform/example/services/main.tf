# demo-web, which calls demo-api. The only way to either is its proxy, which enforces intentions.
locals {
  # Without a prefix the demo would get the calls and the intentions of a team's own web and api. A state from before the tag keeps
  # those names, for which it has intentions.
  prefix = try(aws_security_group.outbound.tags["lictor:demo-prefix"], "")

  upstreams = { api = [], web = ["${local.prefix}api:1234"] }
}

module "service" {
  for_each         = { for key, upstreams in local.upstreams : key => upstreams if var.enabled }
  source           = "../service"
  mesh             = var.mesh
  name             = "${local.prefix}${each.key}"
  ecs_name         = "${var.mesh.cluster}-demo-${each.key}" # a family spans the region
  image            = var.image
  upstreams        = each.value
  cluster          = var.cluster
  subnets          = var.subnets
  security_groups  = [aws_security_group.outbound.id]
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

# In a state of 0.7.0, the tasks of demo-web have this group. Without this block, Terraform would delete the group before it updates the
# service, and wait until its timeout for the tasks to release it.
resource "aws_security_group" "web" {
  #checkov:skip=CKV2_AWS_5:Only the tasks of 0.7.0 have it.
  count       = var.enabled ? 1 : 0
  name_prefix = "mesh-web-"
  description = "The entry to the example"
  vpc_id      = var.vpc
}

output "security_groups" {
  description = "IDs of the security groups for further tasks in the mesh."
  value       = [var.mesh.task_security_group, aws_security_group.outbound.id]
}
