# Whether name is free. AWS would replace alarms of the same name, and add a revision to a family, without an error. No data source
# lists those, so the log groups stand for them: each cluster has /ecs/NAME, as has a task definition that the console creates.
data "aws_cloudwatch_log_groups" "named" {
  log_group_name_prefix = local.log_group
}

locals {
  # In later plans the groups are the module's own.
  first_plan       = terraform_data.access.input == plantimestamp()
  taken_log_groups = [for group in data.aws_cloudwatch_log_groups.named.log_group_names : group if local.first_plan]
  choose_name      = "Set name to another. If you have only renamed or moved this module's block, undo that or add a moved block."
}
