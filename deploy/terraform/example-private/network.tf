# tflint-ignore-file: terraform_required_providers # The modules set the versions. Terraform allows one such block, which may be yours.

# Up to three zones, each with its own NAT gateway: servers need S3 and ECS to recover from the loss of a zone.
locals {
  network = "10.42.0.0/16"
  zones   = slice(sort(data.aws_availability_zones.all.names), 0, min(3, length(data.aws_availability_zones.all.names)))

  # Through the associations, so that no task starts before its subnet has a route.
  subnets = aws_route_table_association.private[*].subnet_id
}

data "aws_availability_zones" "all" {
  #checkov:skip=CKV_AWS_394:The example runs in any region. A new zone gets a later letter, so the first three stay.
  filter {
    name   = "opt-in-status"
    values = ["opt-in-not-required"] # no Local Zones
  }
}

#trivy:ignore:AWS-0178 Flow logs belong to the account's own logging.
resource "aws_vpc" "main" {
  #checkov:skip=CKV2_AWS_11:Flow logs belong to the account's own logging.
  cidr_block           = local.network
  enable_dns_hostnames = true
}

resource "aws_default_security_group" "closed" {
  vpc_id = aws_vpc.main.id
}

resource "aws_internet_gateway" "main" {
  vpc_id = aws_vpc.main.id
}

resource "aws_subnet" "public" {
  count             = length(local.zones)
  vpc_id            = aws_vpc.main.id
  availability_zone = local.zones[count.index]
  cidr_block        = cidrsubnet(local.network, 8, count.index)
}

resource "aws_route_table" "public" {
  vpc_id = aws_vpc.main.id

  route {
    cidr_block = "0.0.0.0/0"
    gateway_id = aws_internet_gateway.main.id
  }
}

resource "aws_route_table_association" "public" {
  count          = length(local.zones)
  subnet_id      = aws_subnet.public[count.index].id
  route_table_id = aws_route_table.public.id
}

resource "aws_eip" "nat" {
  #checkov:skip=CKV2_AWS_19:A NAT gateway uses it.
  count  = length(local.zones)
  domain = "vpc"
}

resource "aws_nat_gateway" "main" {
  count         = length(local.zones)
  allocation_id = aws_eip.nat[count.index].id
  subnet_id     = aws_route_table_association.public[count.index].subnet_id
}

resource "aws_subnet" "private" {
  count             = length(local.zones)
  vpc_id            = aws_vpc.main.id
  availability_zone = local.zones[count.index]
  cidr_block        = cidrsubnet(local.network, 4, count.index + 1)
}

resource "aws_route_table" "private" {
  count  = length(local.zones)
  vpc_id = aws_vpc.main.id

  route {
    cidr_block     = "0.0.0.0/0"
    nat_gateway_id = aws_nat_gateway.main[count.index].id
  }
}

resource "aws_route_table_association" "private" {
  count          = length(local.zones)
  subnet_id      = aws_subnet.private[count.index].id
  route_table_id = aws_route_table.private[count.index].id
}

# Snapshots and image layers bypass the NAT gateways, which charge by volume.
resource "aws_vpc_endpoint" "s3" {
  vpc_id          = aws_vpc.main.id
  service_name    = "com.amazonaws.${local.region}.s3"
  route_table_ids = aws_route_table.private[*].id
}
