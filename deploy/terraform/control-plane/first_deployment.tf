# Before version 6.4, the provider takes a service for steady once it has one deployment and all its tasks run, healthy or not. A later
# deployment lasts until its tasks are healthy or are rolled back, but the first has no predecessor. No data source has the health of
# tasks, so the evidence is the snapshot that a new leader saves at once.
#
# Provisioners run only when their resource is created, and these come after the service. So unlike a condition, they cannot block a
# plan, a destroy, or the change that repairs the servers.
resource "terraform_data" "first_deployment" {
  # Whether to check. Version 6.4 added deployment_configuration.
  input = (
    !contains(keys(aws_ecs_service.server), "deployment_configuration") &&
    terraform_data.first_applier.triggers_replace != null
  )

  provisioner "local-exec" {
    command = self.input ? "sleep 120 || ping -n 121 127.0.0.1" : "exit 0" # Windows has no sleep
  }

  depends_on = [aws_ecs_service.server]

  lifecycle {
    ignore_changes = [input]
  }
}

# It needs s3:ListBucket, as reading the bucket does.
data "aws_s3_objects" "snapshots" {
  bucket      = aws_s3_bucket.state.id
  prefix      = "snapshots/"
  start_after = "snapshots/0." # the journal in snapshots/0-journal/, which can have millions of delete markers
  max_keys    = 1

  depends_on = [aws_ecs_service.server, terraform_data.first_deployment]
}

locals {
  no_leader = "The servers did not become healthy: they have saved no snapshot. The log group ${local.log_group} has the reason. Fix it, and apply again."
}

# A failure taints it, so each apply checks again until one succeeds.
resource "terraform_data" "first_leader" {
  provisioner "local-exec" {
    command = terraform_data.first_deployment.input && length(data.aws_s3_objects.snapshots.keys) == 0 ? "echo ${local.no_leader} && exit 1" : "exit 0"
  }
}
