locals {
  log_group   = "/ecs/${var.name}"
  audit_group = "/ecs/${var.name}/audit"
}

#trivy:ignore:AWS-0017 CloudWatch Logs encrypts logs with its own keys.
resource "aws_cloudwatch_log_group" "server" {
  #checkov:skip=CKV_AWS_158:Logs have no secrets, and CloudWatch Logs encrypts them with its own keys.
  #checkov:skip=CKV_AWS_338:These logs are for diagnosis. Audit events are kept for a year.
  name              = local.log_group
  retention_in_days = var.log_days

  lifecycle {
    precondition {
      condition     = !contains(local.taken_log_groups, local.log_group)
      error_message = "The log group ${local.log_group} exists, so the name ${var.name} is taken. ${local.choose_name}"
    }
  }
}

# For the tasks of the output mesh. In the servers' group a line of an application could set the metrics of the alarms.
#trivy:ignore:AWS-0017 CloudWatch Logs encrypts logs with its own keys.
resource "aws_cloudwatch_log_group" "tasks" {
  #checkov:skip=CKV_AWS_158:CloudWatch Logs encrypts logs with its own keys.
  #checkov:skip=CKV_AWS_338:These logs are for diagnosis. Audit events are kept for a year.
  name              = "${local.log_group}/tasks"
  retention_in_days = var.log_days
}

#trivy:ignore:AWS-0017 CloudWatch Logs encrypts logs with its own keys.
resource "aws_cloudwatch_log_group" "audit" {
  #checkov:skip=CKV_AWS_158:Audit events have hashes in place of secrets, and CloudWatch Logs encrypts them with its own keys.
  name              = local.audit_group
  retention_in_days = var.audit_days

  lifecycle {
    precondition {
      condition     = !contains(local.taken_log_groups, local.audit_group)
      error_message = "The log group ${local.audit_group} exists, so the name ${var.name} is taken. ${local.choose_name}"
    }
  }
}

# Each server logs {"lictor": {…}} twice a minute. Metric filters read these lines, so servers need no access to CloudWatch.
locals {
  # An alarm fires when the statistic of each of the last minutes is beyond the limit. With missing, no value counts as that.
  alarms = {
    no-leader = {
      metric = "HasLeader", statistic = "Maximum", below = true, limit = 1, minutes = 3, missing = true
      text   = "The servers have no leader, or all are down: writes fail, and no task can start."
    }
    writes-fail = {
      metric = "WriteFailed", statistic = "Maximum", below = false, limit = 0, minutes = 2, missing = false
      text   = "A test write fails, or uploads to the bucket do: then writes are in force but not safe. See the servers' log."
    }
    recovered = {
      metric = "Recovered", statistic = "Maximum", below = false, limit = 0, minutes = 1, missing = false
      text   = "The cluster recovered from the loss of a majority. lictor doctor reports whether any write is missing."
    }
    server-missing = {
      metric = "HealthyServers", statistic = "Maximum", below = true, limit = var.servers, minutes = 10, missing = false
      text   = "A server is down or lagging behind the leader. consul operator autopilot state shows which one."
    }
    no-recent-backup = {
      metric = "BackupAgeMinutes", statistic = "Minimum", below = false, limit = 20, minutes = 5, missing = true
      text   = "Changes have not reached the bucket for 20 minutes. See the servers' log for the reason."
    }
    certificate-expires = {
      metric = "CertificateDays", statistic = "Minimum", below = true, limit = 30, minutes = 5, missing = false
      text   = "The certificate of a server or of its CA expires within 30 days."
    }
    ca-provider-fails = {
      metric = "CAProviderFailed", statistic = "Maximum", below = false, limit = 0, minutes = 5, missing = false
      text   = "A server cannot use the mesh CA's key or provider. Keep the servers running. consul connect ca rotation shows the error and the time left."
    }
    settings-fail = {
      metric = "SettingsFailed", statistic = "Maximum", below = false, limit = 0, minutes = 5, missing = false
      text   = "The leader cannot apply who may log in, so a removed role may still do so. See the servers' log for the reason."
    }
    logins-refused = {
      metric = "RefusedLogins", statistic = "Sum", below = false, limit = 0, minutes = 5, missing = false
      text   = "Logins keep failing, so tasks do not start. lictor doctor finds the cause."
    }
    management-token-used = {
      metric = "ManagementTokenUsed", statistic = "Sum", below = false, limit = 0, minutes = 1, missing = false
      text   = "The management token, which is for emergencies, was used. Search the servers' log for ManagementTokenUsed to see from where."
    }
    calls-fail = {
      metric = "FailedCallsPercent", statistic = "Average", below = false, limit = 5, minutes = 5, missing = false
      text   = "Over 5 % of all calls fail. The web UI names the services. lictor silence or a service-alarm exempts one."
    }
    revision-withdrawn = {
      metric = "WithdrawnRevisions", statistic = "Maximum", below = false, limit = 0, minutes = 1, missing = false
      text   = "The mesh has withdrawn a bad revision. The overview of the web UI names it."
    }
    lasting-error = {
      metric = "LastingErrors", statistic = "Maximum", below = false, limit = 0, minutes = 1, missing = false
      text   = "An error lasts, such as failing calls to a service. To see it: ${local.show_headlines}"
    }
    another-lasting-error = {
      metric = "AnotherError", statistic = "Maximum", below = false, limit = 0, minutes = 1, missing = false
      text   = "A new error lasts beside an older one. To see both: ${local.show_headlines}"
    }
  }

  # The leader logs a line for each lasting error.
  show_headlines = "aws logs tail ${local.log_group} --region ${local.region} --since 1h --format short --filter-pattern ErrorHeadline"
}

# The default policy of a topic lets the alarms of its account publish.
#trivy:ignore:AWS-0095 Notifications have no secrets, and CloudWatch cannot publish to a topic with the AWS managed key.
resource "aws_sns_topic" "alarms" {
  #checkov:skip=CKV_AWS_26:Notifications have no secrets, and CloudWatch cannot publish to a topic with the AWS managed key.
  count = length(var.alarm_emails) > 0 ? 1 : 0
  name  = "${var.name}-alarms"
}

resource "aws_sns_topic_subscription" "email" {
  for_each  = toset(var.alarm_emails)
  topic_arn = aws_sns_topic.alarms[0].arn
  protocol  = "email"
  endpoint  = each.value
}

locals {
  alarm_actions = length(var.alarm_emails) > 0 ? concat(var.alarm_actions, [aws_sns_topic.alarms[0].arn]) : var.alarm_actions
}

resource "aws_cloudwatch_log_metric_filter" "status" {
  for_each       = { for name, alarm in local.alarms : name => alarm.metric }
  name           = each.value
  log_group_name = aws_cloudwatch_log_group.server.name
  pattern        = "{ $.lictor.${each.value} > -1000000 }"

  metric_transformation {
    namespace = "Lictor/${var.name}"
    name      = each.value
    value     = "$.lictor.${each.value}"
  }
}

resource "aws_cloudwatch_metric_alarm" "status" {
  for_each            = local.alarms
  alarm_name          = "${var.name}-${each.key}"
  alarm_description   = each.value.text
  namespace           = "Lictor/${var.name}"
  metric_name         = each.value.metric
  statistic           = each.value.statistic
  comparison_operator = each.value.below ? "LessThanThreshold" : "GreaterThanThreshold"
  threshold           = each.value.limit
  period              = 60
  evaluation_periods  = each.value.minutes
  treat_missing_data  = each.value.missing ? "breaching" : "notBreaching"
  alarm_actions       = local.alarm_actions
  ok_actions          = local.alarm_actions

  depends_on = [aws_ecs_service.server, aws_cloudwatch_log_metric_filter.status]
}
