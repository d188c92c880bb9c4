# What the team's roles need for the sidecar.
locals {
  # An ARN may end in a JSON key, a stage and a version. Without its six random characters it means a secret, too.
  references  = [for s in local.secrets : s.valueFrom]
  secret_arns = [for s in local.references : join(":", slice(split(":", s), 0, 7)) if can(regex("^arn:[^:]*:secretsmanager:", s))]
  parameters = [for s in local.references : can(regex("^arn:", s)) ? s : "arn:${local.execution_arn[1]}:ssm:*:${local.execution_arn[4]}:parameter/${trimprefix(s, "/")}"
  if !can(regex("^arn:[^:]*:secretsmanager:", s))]

  execution_arn = split(":", try(var.iam_roles.execution, "::::"))

  # Both images, so that one policy serves all services of a shared role.
  repositories = flatten([for image in distinct(values(local.images)) : [for m in regexall("^([0-9]{12})[.]dkr[.-]ecr(?:-fips)?[.]([^.]+)[.][^/]+/([^:@]+)", image) :
    "arn:${local.execution_arn[1]}:ecr:${m[1]}:${m[0]}:repository/${m[2]}"
  ]])

  log_groups  = concat([for group in [local.sidecar_log_group] : group if local.has_log_group], [for group in [var.mesh.log_group] : group if local.logs_to_servers])
  log_streams = [for group in local.log_groups : "arn:${local.execution_arn[1]}:logs:*:${local.execution_arn[4]}:log-group:${group}:*"]

  statements = {
    task = [{ Action = ["iam:GetRole"], Resource = [try(var.iam_roles.task, "")] }]
    execution = [for s in [
      { Action = ["secretsmanager:GetSecretValue"], Resource = concat(local.secret_arns, [for arn in local.secret_arns : "${arn}-??????"]) },
      { Action = ["ssm:GetParameters"], Resource = local.parameters },
      { Action = ["ecr:BatchCheckLayerAvailability", "ecr:BatchGetImage", "ecr:GetDownloadUrlForLayer"], Resource = local.repositories },
      { Action = ["ecr:GetAuthorizationToken"], Resource = length(local.repositories) > 0 ? ["*"] : [] },
      { Action = ["logs:CreateLogStream", "logs:PutLogEvents"], Resource = local.log_streams },
      # A policy needs a statement. Everybody may do this anyway.
      { Action = ["sts:GetCallerIdentity"], Resource = length(local.references) + length(local.repositories) == 0 ? ["*"] : [] },
    ] : s if length(s.Resource) > 0]
  }
}

resource "aws_iam_role_policy" "sidecar" {
  for_each    = toset(keys(var.iam_roles))
  name_prefix = "lictor-sidecar-" # several modules may name one role
  role        = regex("[^/]*$", var.iam_roles[each.key])
  policy      = jsonencode({ Version = "2012-10-17", Statement = [for s in local.statements[each.key] : merge({ Effect = "Allow" }, s)] })
}

# A module cannot count the policies that others add to a role. It knows only whether its own repeats the control plane's.
locals {
  execution_role    = regex("[^/]*$", try(var.iam_roles.execution, ""))
  needs_own_policy  = local.has_log_group && local.sidecar_log_group != var.mesh.log_group || var.mesh.consul_ecs_envoy_image != null
  has_shared_policy = contains(var.mesh.execution_roles, local.execution_role)
}

check "execution_role" {
  assert {
    condition     = !local.has_shared_policy || local.needs_own_policy
    error_message = nonsensitive(sensitive("${var.service}: ${local.execution_role} is in execution_roles of the control plane. Once that is applied, remove execution from iam_roles: IAM allows a role only about 12 of these inline policies.${local.logs_to_servers ? " To keep the sidecar's log where it is, set sidecar_log_group to mesh.log_group." : ""}"))
  }
}
