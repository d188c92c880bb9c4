# Each server logs {"lictor": {…}} twice a minute. Metric filters read these lines, so servers need no access to CloudWatch.
locals {
  # An alarm fires when the statistic of each of the last minutes is beyond the limit. With missing, no value counts as that.
  alarms = {
    no-leader = {
      metric = "HasLeader", statistic = "Maximum", below = true, limit = 1, minutes = 3, missing = true
      text   = "The servers have no leader, or all are down: writes fail, and no task can start."
    }
    server-missing = {
      metric = "HealthyServers", statistic = "Maximum", below = true, limit = var.servers, minutes = 10, missing = false
      text   = "A server is down or lagging behind the leader. consul operator autopilot state shows which one."
    }
    no-recent-backup = {
      metric = "BackupAgeMinutes", statistic = "Minimum", below = false, limit = 2 * var.backup_minutes, minutes = 15, missing = true
      text   = "The backup bucket has no recent snapshot. See the servers' log for the reason."
    }
    certificate-expires = {
      metric = "CertificateDays", statistic = "Minimum", below = true, limit = 30, minutes = 5, missing = false
      text   = "The certificate of a server or of its CA expires within 30 days."
    }
    logins-refused = {
      metric = "RefusedLogins", statistic = "Sum", below = false, limit = 0, minutes = 5, missing = false
      text   = "Logins keep failing, so tasks do not start. lictor doctor finds the cause."
    }
    calls-fail = {
      metric = "FailedCallsPercent", statistic = "Average", below = false, limit = 5, minutes = 5, missing = false
      text   = "Over 5 % of all calls fail. The web UI names the services. lictor silence or a service-alarm exempts one."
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
  show_headlines = "aws logs tail ${local.log_group} --region ${split(":", var.cluster)[3]} --since 1h --format short --filter-pattern ErrorHeadline"
}

resource "aws_cloudwatch_log_metric_filter" "status" {
  for_each       = { for name, alarm in local.alarms : name => alarm.metric if local.managed && var.cloudwatch_logs != false }
  name           = each.value
  log_group_name = aws_cloudwatch_log_group.consul.name
  pattern        = "{ $.lictor.${each.value} > -1000000 }"

  metric_transformation {
    namespace = "Lictor/${var.name}"
    name      = each.value
    value     = "$.lictor.${each.value}"
  }
}

resource "aws_cloudwatch_metric_alarm" "status" {
  for_each            = { for name, alarm in local.alarms : name => alarm if local.managed && var.cloudwatch_logs != false }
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
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions

  depends_on = [aws_ecs_service.server, aws_cloudwatch_log_metric_filter.status]
}
