# tflint-ignore-file: terraform_required_providers # The modules set the versions. Terraform allows one such block, which may be yours.

# Three servers and a demo, in the default VPC or in yours. ../example-private creates a VPC with private subnets.
locals {
  region = split(":", module.cluster.arn)[3]
  images = "${data.aws_caller_identity.current.account_id}.dkr.ecr.${local.region}.${data.aws_partition.current.dns_suffix}"
}

terraform {
  required_version = ">= 1.5"
}

provider "aws" {} # AWS_REGION or the profile has the region

data "aws_partition" "current" {}
data "aws_caller_identity" "current" {}

module "cluster" {
  source   = "./cluster"
  name     = var.cluster
  existing = var.existing_cluster
  others   = var.other_clusters
  owner    = var.name
}

module "control_plane" {
  source               = "../control-plane"
  name                 = var.name
  cluster              = module.cluster.arn
  controller_clusters  = [for arn in concat([module.cluster.arn], module.cluster.other_arns) : { arn = arn }]
  vpc                  = local.vpc
  subnets              = local.subnets
  assign_public_ip     = local.assign_public_ip
  servers              = var.servers
  consul_image         = coalesce(var.consul_image, "${local.images}/${var.image_prefix}consul:${var.release}")
  consul_ecs_image     = "${local.images}/${var.image_prefix}consul-ecs:${var.release}"
  snapshot_readers     = var.snapshot_readers
  restore_from         = var.restore_from
  allow_rollback       = var.allow_rollback
  audit_reports        = var.audit_reports
  execution_roles      = var.execution_roles
  alarm_actions        = var.alarm_actions
  alarm_emails         = var.alarm_emails
  admins               = var.admins
  operators            = var.operators
  viewers              = var.viewers
  call_as              = { for arn in module.control_plane.admins : arn => ["developers"] if var.demo }
  deletion_protection  = var.deletion_protection
  permissions_boundary = var.permissions_boundary
}

module "services" {
  source           = "./services"
  enabled          = var.demo
  mesh             = module.control_plane.mesh
  image            = "${local.images}/${var.image_prefix}lictor:${var.release}"
  cluster          = module.cluster.arn
  vpc              = local.vpc
  subnets          = local.subnets
  assign_public_ip = local.assign_public_ip
}

output "mesh" {
  description = "Value for the mesh variable of the modules sidecar and gateway, in the stacks of your services."
  value       = module.control_plane.mesh
}

output "address" {
  description = "URL of the servers, for CONSUL_HTTP_ADDR."
  value       = module.control_plane.address
}

output "backup_bucket" {
  description = "Name of the S3 bucket with the snapshots and the journal."
  value       = module.control_plane.backup_bucket
}

output "mesh_ca_key" {
  description = "ARN of the KMS key for the mesh CA."
  value       = module.control_plane.mesh_ca_key
}

output "management_token_secret" {
  description = "ARN of the secret with the management token."
  value       = module.control_plane.management_token_secret
}
