# tflint-ignore-file: terraform_required_providers # The modules set the versions. Terraform allows one such block, which may be yours.

# Earlier releases of this example used the module servers. With their state, a plan fails here instead of deleting the servers' data.
moved {
  from = module.servers.aws_efs_file_system.data
  to   = aws_efs_file_system.data_of_module_servers[0]
}

resource "aws_efs_file_system" "data_of_module_servers" { # keep your main.tf without this file; move with 0.7.0 first, see CHANGELOG.md
  count = 0

  lifecycle {
    prevent_destroy = true
  }
}

moved {
  from = aws_ecs_cluster.prod
  to   = module.cluster.aws_ecs_cluster.new[0]
}
