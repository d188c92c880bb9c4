# An internal Network Load Balancer for the API and the web UI. Tasks do not use it.
locals {
  balancers = var.load_balancer == null ? 0 : 1
  protocol  = try(var.load_balancer.certificate, null) == null ? "TCP" : "TLS"
}

# The load balancer has one subnet in each zone, and another choice would replace it. So it prefers those that it was created with.
resource "terraform_data" "first_subnets" {
  count = local.balancers
  input = var.subnets

  lifecycle {
    ignore_changes = [input]
  }
}

# Each protocol has its own. An update of the listener to TCP would keep the computed ssl_policy, which AWS rejects. A second listener
# would collide with the first under create_before_destroy, which Terraform passes on from the users of the output mesh.
resource "aws_lb" "api" {
  #checkov:skip=CKV_AWS_91:The audit log records requests with their tokens, which a load balancer's log cannot.
  #checkov:skip=CKV_AWS_150:It has no data, and AWS would refuse in the middle of a destroy. deletion_protection refuses before.
  count              = local.balancers
  name               = local.protocol == "TLS" ? "${var.name}-api-tls" : "${var.name}-api"
  load_balancer_type = "network"
  internal           = true
  subnets            = [for ids in values(local.zones) : concat([for id in sort(ids) : id if contains(terraform_data.first_subnets[0].input, id)], sort(ids))[0]]
  security_groups    = [aws_security_group.load_balancer[0].id]

  enable_cross_zone_load_balancing = true # a zone may have no server
}

resource "aws_lb_target_group" "api" {
  count                = local.balancers
  name                 = "${var.name}-${lower(local.protocol)}"
  port                 = 8501
  protocol             = local.protocol
  target_type          = "ip"
  vpc_id               = var.vpc
  preserve_client_ip   = true # for the audit log, and the limits for each client
  deregistration_delay = 10

  # ECS replaces a task that fails this check, so it does not depend on a leader, and outlasts a restart of the agent.
  health_check {
    protocol            = "TCP"
    interval            = 30
    healthy_threshold   = 2
    unhealthy_threshold = 10
  }

  lifecycle {
    create_before_destroy = true
  }
}

resource "aws_lb_listener" "api" {
  #checkov:skip=CKV_AWS_103:With a certificate, ssl_policy requires TLS 1.2. Without one, TLS ends at the servers.
  count             = local.balancers
  load_balancer_arn = aws_lb.api[0].arn
  port              = 443
  protocol          = local.protocol
  certificate_arn   = try(var.load_balancer.certificate, null)
  ssl_policy        = local.protocol == "TLS" ? "ELBSecurityPolicy-TLS13-1-2-2021-06" : null

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.api[0].arn
  }
}

resource "aws_security_group" "load_balancer" {
  count       = local.balancers
  name_prefix = "${var.name}-load-balancer-"
  description = "Load balancer of the Lictor servers"
  vpc_id      = var.vpc
}

resource "aws_vpc_security_group_ingress_rule" "load_balancer" {
  for_each          = toset(var.load_balancer == null ? [] : var.load_balancer.clients)
  description       = "API and web UI"
  security_group_id = aws_security_group.load_balancer[0].id
  cidr_ipv4         = each.value
  from_port         = 443
  to_port           = 443
  ip_protocol       = "tcp"
}

resource "aws_vpc_security_group_egress_rule" "to_servers" {
  count                        = local.balancers
  description                  = "Servers"
  security_group_id            = aws_security_group.load_balancer[0].id
  referenced_security_group_id = aws_security_group.server.id
  from_port                    = 8501
  to_port                      = 8501
  ip_protocol                  = "tcp"
}

resource "aws_vpc_security_group_ingress_rule" "from_load_balancer" {
  count                        = local.balancers
  description                  = "Load balancer"
  security_group_id            = aws_security_group.server.id
  referenced_security_group_id = aws_security_group.load_balancer[0].id
  from_port                    = 8501
  to_port                      = 8501
  ip_protocol                  = "tcp"
}
