# What the guide's new system would need without the mesh too.
resource "aws_iam_role_policy_attachment" "execution" {
  role       = aws_iam_role.execution.name
  policy_arn = "arn:aws:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy"
}

resource "aws_security_group" "tasks" {
  name   = "tasks"
  vpc_id = aws_vpc.main.id

  egress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
}

resource "aws_lb_target_group" "reader" {
  name                 = "reader"
  vpc_id               = aws_vpc.main.id
  target_type          = "ip"
  protocol             = "HTTP"
  port                 = 8080
  deregistration_delay = 15
}

resource "aws_lb_listener" "reader" {
  load_balancer_arn = aws_lb.public.arn
  protocol          = "HTTP"
  port              = 82

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.reader.arn
  }
}
