package taskdef

import "regexp"

// agentImage matches the images of agents for logs, metrics, traces and security. The Terraform module sidecar has the
// same pattern.
var agentImage = regexp.MustCompile(`(^|/)(datadog/agent|datadoghq/agent|datadoghq[.]com/agent|datadog-agent|cws-instrumentation|` +
	`aws-xray-daemon|aws-otel-collector|opentelemetry-collector(-contrib)?|splunk-otel-collector|cloudwatch-agent|aws-for-fluent-bit|` +
	`fluent-bit|fluentd|nri-ecs|newrelic/infrastructure(-bundle)?|jaeger-agent|grafana/(agent|alloy)|ecs-exporter|amazon-ssm-agent|` +
	`falcon-sensor)(:|@|$)`)

// IsAgent reports whether a container is known to serve the application, and not to be part of it.
func IsAgent(c Container) bool { return c.Firelens != nil || agentImage.MatchString(c.Image) }
