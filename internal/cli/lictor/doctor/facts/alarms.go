package facts

import "github.com/aws/aws-sdk-go-v2/aws/arn"

// Alarms are the CloudWatch alarms of the control planes in the region.
type Alarms struct {
	All        Read[[]Alarm]
	Subscribed map[string]Read[bool] // whether a topic has a confirmed subscription, by the ARNs of the enabled actions
}

// Alarm is a CloudWatch alarm on a metric of Lictor's servers.
type Alarm struct {
	Servers string   // the name of the control plane
	Actions []string // ARNs, for the state ALARM
	Enabled bool     // whether the actions run
}

// IsTopic reports whether the action of an alarm is an SNS topic.
func IsTopic(action string) bool {
	parsed, err := arn.Parse(action)
	return err == nil && parsed.Service == "sns"
}
