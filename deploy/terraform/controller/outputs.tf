output "task_definition_arn" {
  description = "ARN of the controller's task definition, with its revision."
  value       = aws_ecs_task_definition.controller.arn
}

output "execution_role_arn" {
  description = "ARN of the task execution role."
  value       = aws_ecs_task_definition.controller.execution_role_arn
}

output "role_arn" {
  description = "ARN of the controller's task role."
  value       = aws_iam_role.controller.arn
}
