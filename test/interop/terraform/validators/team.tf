# A team's stack with the changes of docs/start/aws.md. It passes the validators without Lictor, but for the log group at the end.
terraform {
  required_version = ">= 1.5"
  required_providers {
    aws = { source = "hashicorp/aws", version = "~> 6.0" }
  }
}

#trivy:ignore:AWS-0178 The test needs no flow logs.
resource "aws_vpc" "main" {
  #checkov:skip=CKV2_AWS_11:The test needs no flow logs.
  #checkov:skip=CKV2_AWS_12:Nothing uses the default security group.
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

  setting {
    name  = "containerInsights"
    value = "enabled"
  }
}

locals {
  trust = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ecs-tasks.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

resource "aws_iam_role" "execution" {
  name               = "shop-execution"
  assume_role_policy = local.trust
}

resource "aws_iam_role" "db" {
  name               = "shop-db"
  assume_role_policy = local.trust
  tags               = { "lictor.cluster" = "lictor", "consul.hashicorp.com.service-name" = "db" }
}

resource "aws_ecs_task_definition" "db" {
  family                = "db"
  container_definitions = module.mesh.services["db"].container_definitions
  task_role_arn         = aws_iam_role.db.arn
  execution_role_arn    = aws_iam_role.execution.arn
  network_mode          = "awsvpc"
  memory                = 512
}

resource "aws_iam_role" "reader" {
  name               = "shop-reader"
  assume_role_policy = local.trust
  tags               = { "lictor.cluster" = "lictor", "consul.hashicorp.com.service-name" = "reader" }
}

resource "aws_ecs_task_definition" "reader" {
  family                = "reader"
  container_definitions = module.mesh.services["reader"].container_definitions
  task_role_arn         = aws_iam_role.reader.arn
  execution_role_arn    = aws_iam_role.execution.arn
  network_mode          = "awsvpc"
  memory                = 512
}

resource "aws_iam_role" "refresh" {
  name               = "shop-refresh"
  assume_role_policy = local.trust
  tags               = { "lictor.cluster" = "lictor", "consul.hashicorp.com.service-name" = "refresh" }
}

# The modules suppress the same finding for their own groups. Each scan has to report it here.
resource "aws_cloudwatch_log_group" "planted" {
  name              = "shop"
  retention_in_days = 365
}
