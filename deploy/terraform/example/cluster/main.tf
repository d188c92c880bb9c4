# The ECS cluster of the servers, which is new or the team's own, and the team's other clusters.
locals {
  owner_tag = "lictor:created-for"
  arns      = coalesce(data.aws_ecs_clusters.all.cluster_arns, []) # null in a region without clusters
  exists    = contains([for arn in local.arns : split("/", arn)[1]], var.name)
}

data "aws_ecs_clusters" "all" {}

data "aws_ecs_cluster" "found" {
  count        = local.exists ? 1 : 0
  cluster_name = var.name
}

data "aws_ecs_cluster" "other" {
  for_each     = toset(var.others)
  cluster_name = each.key
}

#trivy:ignore:AWS-0034 Container Insights costs extra, and the alarms do not need it.
resource "aws_ecs_cluster" "new" {
  #checkov:skip=CKV_AWS_65:Container Insights costs extra, and the alarms do not need it.
  count = var.existing ? 0 : 1
  name  = var.name
  tags  = { "lictor:created-for" = var.owner }

  # ECS does not refuse a name that exists: it returns that cluster, which Terraform would then own, and delete. The tag shows whether
  # a cluster is the one in this state. One from before the tag never gets it, and so has none both here and in ECS.
  lifecycle {
    ignore_changes = [tags["lictor:created-for"]]

    postcondition {
      condition     = !local.exists || try(self.tags[local.owner_tag], "") == try(data.aws_ecs_cluster.found[0].tags[local.owner_tag], "")
      error_message = "The account already has an ECS cluster ${var.name}. Set existing_cluster = true to run the servers in it, or set cluster to a new name."
    }
  }
}

output "arn" {
  description = "ARN of the servers' ECS cluster."
  value       = var.existing ? one(data.aws_ecs_cluster.found[*].arn) : one(aws_ecs_cluster.new[*].arn)

  precondition {
    condition     = local.exists || !var.existing
    error_message = "This account and region have no ECS cluster ${var.name}. Correct cluster or AWS_REGION, or remove existing_cluster to create it."
  }
}

output "other_arns" {
  description = "ARNs of the other ECS clusters."
  value       = [for name, cluster in data.aws_ecs_cluster.other : cluster.arn if name != var.name]
}
