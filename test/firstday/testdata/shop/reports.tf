resource "aws_iam_role" "reports" {
  name = "shop-reports"

  assume_role_policy = local.trust
}

resource "aws_security_group" "reports" {
  name   = "reports"
  vpc_id = aws_vpc.main.id

  ingress {
    protocol    = "tcp"
    from_port   = 8080
    to_port     = 8080
    cidr_blocks = ["0.0.0.0/0"]
  }

  egress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
}

resource "aws_ecs_task_definition" "reports" {
  container_definitions = file("reports.json")

  family                   = "reports"
  task_role_arn            = aws_iam_role.reports.arn
  execution_role_arn       = aws_iam_role.execution.arn
  network_mode             = "awsvpc"
  requires_compatibilities = ["FARGATE"]
  cpu                      = 256
  memory                   = 512
}

resource "aws_ecs_service" "reports" {
  name                  = "reports"
  cluster               = aws_ecs_cluster.prod.arn
  task_definition       = aws_ecs_task_definition.reports.arn
  desired_count         = 1
  launch_type           = "FARGATE"
  wait_for_steady_state = true

  network_configuration {
    subnets         = aws_subnet.private[*].id
    security_groups = [aws_security_group.reports.id]
  }

  load_balancer {
    target_group_arn = aws_lb_target_group.reports.arn
    container_name   = "reports"
    container_port   = 8080
  }

  depends_on = [aws_lb_listener.reports]

  lifecycle {
    ignore_changes = [task_definition] # a pipeline deploys task.json
  }
}
