# Who logs in besides tasks: docs/decisions/0113-management-token.md.
locals {
  person = "^arn:aws[a-z-]*:(iam::[0-9]{12}:((role|user)/([!#-)+-Z^-~]+/)?[\\w+=,.@-]{1,64}|role/([!#-)+-Z^-~]+/)?AWSReservedSSO_[\\w+=,.@-]{1,32}_[*])|sts::[0-9]{12}:assumed-role/[\\w+=,.@-]{1,64}/[\\w+=,.@-]+)$"

  # STS reports a session. Its role has a unique name, so the path is not needed.
  session = try(regex("^arn:([^:]+):sts::([0-9]+):assumed-role/([^/]+)/", terraform_data.first_applier.input), null)
  applier = local.session == null ? terraform_data.first_applier.input : format("arn:%s:iam::%s:role/%s", local.session...)
  admins  = var.admins == null ? [local.applier] : var.admins

  listed_people = {
    admins = var.admins == null ? [] : var.admins, operators = var.operators, viewers = var.viewers, namespace_operators = keys(var.namespace_operators)
  }
  invalid_people = flatten([for name, arns in local.listed_people : [for arn in arns : "${jsonencode(arn)} in ${name}"
    if !can(regex(local.person, arn)) || can(regex("/aws-reserved/sso", arn)) && !can(regex("/AWSReservedSSO_", arn))
  ]])
  invalid_callers = [for arn in keys(var.call_as) : "${jsonencode(arn)} in call_as"
    if !can(regex(local.person, arn)) || can(regex("/aws-reserved/sso", arn)) && !can(regex("/AWSReservedSSO_", arn))
  ]

  controllers = [for c in var.controllers : { role = c.role, cluster = c.cluster, partition = try(c.partition, null) }]

  # Access in internal/task/ecsserver. An empty CallAs is left out, so that it replaces no server, and the images of 0.7.0 accept the rest.
  access = merge({ for key, names in { CallAs = var.call_as } : key => names if length(names) > 0 }, {
    Admins             = local.admins
    Operators          = var.operators
    NamespaceOperators = var.namespace_operators
    Viewers            = var.viewers
    Controllers        = local.controllers
    RolePath           = local.role_path
    ServerID           = local.server_id
    Strict             = var.strict
    PublishedConsulECS = var.published_consul_ecs
  })
}

# Checks the settings while Terraform plans. Being new, it also defers the data source below to the first apply, so that a pipeline's
# read-only role for plans does not become the admin.
resource "terraform_data" "access" {
  input = plantimestamp() # of the first plan: see local.first_plan

  lifecycle {
    ignore_changes = [input]

    precondition {
      condition     = length(local.invalid_people) == 0
      error_message = "Not the ARN of an IAM role or user: ${join(", ", local.invalid_people)}. The only wildcard is that in role/AWSReservedSSO_PERMISSION-SET_*."
    }

    precondition {
      condition     = var.admins != null || !can(regex(":(root$|federated-user/)", data.aws_caller_identity.current.arn))
      error_message = "The root user and federated users cannot log in: set admins to the ARNs of IAM roles or users."
    }

    precondition {
      condition     = length(var.controllers) == 0 || var.server_id != ""
      error_message = "controllers needs a server_id, to which their logins are bound."
    }

    precondition {
      condition     = var.strict != true || var.server_id != ""
      error_message = "strict needs a server_id, to which the logins of tasks are bound: set one that no other cluster has."
    }

    precondition {
      condition     = var.strict == null && length(var.published_consul_ecs) == 0 || length(local.controlled) + length(var.controllers) > 0
      error_message = "strict and published_consul_ecs have no effect without controller_clusters or controllers: set them in the file of lictor setup."
    }
  }
}

data "aws_caller_identity" "applier" {
  depends_on = [terraform_data.access]
}

# The state keeps the first, so that a colleague's apply changes nothing.
resource "terraform_data" "first_applier" {
  input            = data.aws_caller_identity.applier.arn
  triggers_replace = "check the first deployment" # stays null in a state of 0.3.0: see first_deployment.tf

  lifecycle {
    ignore_changes = [input, triggers_replace]

    postcondition {
      condition     = var.admins != null || !can(regex(":(root$|federated-user/)", self.input))
      error_message = "${self.input} first applied this module, and cannot log in: set admins."
    }
  }
}
