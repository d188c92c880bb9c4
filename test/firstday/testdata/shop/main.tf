# What a team has before the mesh: a VPC, the ECS cluster prod, and web and reports, which call api.
provider "aws" {}

locals {
  trust = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ecs-tasks.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

resource "aws_vpc" "main" {
  cidr_block           = "10.20.0.0/16"
  enable_dns_hostnames = true
}

resource "aws_subnet" "private" {
  count             = 3
  vpc_id            = aws_vpc.main.id
  availability_zone = "us-west-2${["a", "b", "c"][count.index]}"
  cidr_block        = cidrsubnet(aws_vpc.main.cidr_block, 8, count.index)
}

resource "aws_ecs_cluster" "prod" {
  name = "prod"
  tags = { team = "shop" }
}

resource "aws_iam_role" "execution" {
  name               = "shop-execution"
  assume_role_policy = local.trust
}

output "vpc" {
  value = aws_vpc.main.id
}

output "load_balancer_security_group" {
  value = aws_security_group.load_balancer.id
}

output "subnets" {
  value = aws_subnet.private[*].id
}
