# Whether the service runs where the control plane can serve it. These are not among local.errors, which a plan must be able to report
# while it does not know the ARN of a new cluster.
locals {
  cluster_names = [for arn in var.mesh.ecs_clusters : regex("[^/]*$", arn)]
  known_cluster = var.cluster == null ? true : contains(concat(var.mesh.ecs_clusters, local.cluster_names), var.cluster)

  place_errors = compact([
    local.known_cluster ? "" : "cluster: the control plane does not know the ECS cluster ${coalesce(var.cluster, "-")}, so its tasks could not register. Add it to controller_clusters of the module control-plane, or to other_clusters of the example, and apply that first. mesh.ecs_clusters has: [${join(", ", local.cluster_names)}].",
    var.vpc == null || var.vpc == var.mesh.vpc ? "" : "vpc: the service is in ${coalesce(var.vpc, "-")}, but mesh.vpc is ${jsonencode(var.mesh.vpc)}, so its tasks could not reach the servers. Run the servers in the service's VPC: set subnets of the example, or vpc of the module control-plane. If you have connected the two VPCs, remove vpc here.",
  ])
}
