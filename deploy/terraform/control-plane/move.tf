# A state has these rules while its cluster moves from the module servers, which only 0.7.0's modules can do. Until the move is finished,
# that module owns the secrets and the servers' name, so a plan fails here instead of replacing them.
resource "aws_vpc_security_group_ingress_rule" "from_old_servers" { # finish the move from the module servers with 0.7.0 first
  for_each                     = {}
  description                  = "Servers of the module servers"
  security_group_id            = aws_security_group.server.id
  referenced_security_group_id = aws_security_group.server.id
  ip_protocol                  = "-1"

  lifecycle {
    prevent_destroy = true
  }
}
