# A Network Load Balancer for clients outside of the mesh. It passes TLS on to the gateway.
locals {
  balancers = { for l in local.listeners : tostring(l.port) => l }
  wan = var.wan_address != null ? { address = var.wan_address.address, port = var.wan_address.port } : (
    var.load_balancer != null ? { address = aws_lb.gateway[0].dns_name, port = local.listeners[0].port } : null
  )
}

#trivy:ignore:AWS-0053 It is the entry for load_balancer.clients, and admits no others. load_balancer.internal makes it private.
resource "aws_lb" "gateway" {
  #checkov:skip=CKV_AWS_150:It has no data, and AWS would refuse in the middle of a destroy.
  #checkov:skip=CKV_AWS_91:Only TLS listeners write access logs, and TLS ends at the gateway, which has its own.
  count              = var.load_balancer == null ? 0 : 1
  name_prefix        = "mesh-"
  load_balancer_type = "network"
  internal           = var.load_balancer.internal
  subnets            = var.load_balancer.subnets
  security_groups    = [aws_security_group.load_balancer[0].id]

  enable_cross_zone_load_balancing = true # a zone may have no task
}

resource "aws_lb_target_group" "gateway" {
  for_each    = local.balancers
  name_prefix = "mesh-"
  port        = each.value.gateway_port
  protocol    = "TCP"
  target_type = "ip"
  vpc_id      = var.load_balancer.vpc

  health_check {
    protocol            = "HTTP"
    port                = local.ready_port
    path                = "/ready"
    interval            = 10
    healthy_threshold   = 2
    unhealthy_threshold = 3
  }

  lifecycle {
    create_before_destroy = true

    # ECS registers each task with its own port. A new group would get the traffic while it is empty.
    ignore_changes = [port]
  }
}

resource "aws_lb_listener" "gateway" {
  for_each          = local.balancers
  load_balancer_arn = aws_lb.gateway[0].arn
  port              = each.value.port
  protocol          = "TCP"

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.gateway[each.key].arn
  }
}

#trivy:ignore:AWS-0099 A new description would replace the groups that exist.
resource "aws_security_group" "load_balancer" {
  #checkov:skip=CKV_AWS_23:A new description would replace the groups that exist.
  count       = var.load_balancer == null ? 0 : 1
  name_prefix = "${var.family}-load-balancer-"
  vpc_id      = var.load_balancer.vpc
}

resource "aws_vpc_security_group_ingress_rule" "clients" {
  for_each          = var.load_balancer == null ? {} : { for pair in setproduct(keys(local.balancers), var.load_balancer.clients) : "${pair[0]} ${pair[1]}" => { port = tonumber(pair[0]), from = pair[1] } }
  description       = "Clients"
  security_group_id = aws_security_group.load_balancer[0].id
  cidr_ipv4         = each.value.from
  from_port         = each.value.port
  to_port           = each.value.port
  ip_protocol       = "tcp"
}

resource "aws_vpc_security_group_egress_rule" "gateways" {
  count                        = length(aws_security_group.gateway)
  description                  = "Gateways"
  security_group_id            = aws_security_group.load_balancer[0].id
  referenced_security_group_id = aws_security_group.gateway[0].id
  ip_protocol                  = "-1"
}

# The tasks have it too, so that the load balancer reaches them.
#trivy:ignore:AWS-0099 A new description would replace the groups that exist.
resource "aws_security_group" "gateway" {
  #checkov:skip=CKV_AWS_23:A new description would replace the groups that exist.
  count       = var.load_balancer == null ? 0 : 1
  name_prefix = "${var.family}-gateway-"
  vpc_id      = var.load_balancer.vpc

  # Terraform then updates the service first. AWS cannot delete a group that tasks still have.
  lifecycle {
    create_before_destroy = true
  }
}

resource "aws_vpc_security_group_ingress_rule" "load_balancer" {
  for_each                     = toset(flatten([for l in local.listeners : [tostring(l.gateway_port), tostring(local.ready_port)]]))
  description                  = "Load balancer"
  security_group_id            = aws_security_group.gateway[0].id
  referenced_security_group_id = aws_security_group.load_balancer[0].id
  from_port                    = tonumber(each.key)
  to_port                      = tonumber(each.key)
  ip_protocol                  = "tcp"
}
