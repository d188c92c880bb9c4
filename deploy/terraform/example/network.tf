# tflint-ignore-file: terraform_required_providers # The modules set the versions. Terraform allows one such block, which may be yours.

# The team's subnets, or those of the default VPC.
locals {
  subnets          = var.subnets == null ? one(data.aws_subnets.default[*].ids) : var.subnets
  vpc              = data.aws_vpc.selected.id
  assign_public_ip = coalesce(var.assign_public_ip, var.subnets == null) # the default VPC has no other way out
}

data "aws_subnets" "default" {
  count = var.subnets == null ? 1 : 0

  filter {
    name   = "default-for-az"
    values = ["true"]
  }

  lifecycle {
    postcondition {
      condition     = length(self.ids) > 0
      error_message = "This region has no default VPC with subnets: set subnets to the IDs of your own."
    }
  }
}

data "aws_subnet" "given" {
  for_each = toset(coalesce(var.subnets, []))
  id       = each.key
}

data "aws_vpc" "selected" {
  default = var.subnets == null ? true : null
  id      = try(values(data.aws_subnet.given)[0].vpc_id, null)
}
