//go:build ci || release

package terraform

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function/stdlib"

	"github.com/lictor/lictor/test/support/tier"
)

func TestControlPlane_AlarmEmails(t *testing.T) {
	tier.In(t, "ci:long")
	m := controlPlaneModule(t)
	m.state["aws_sns_topic"] = object("alarms", cty.TupleVal([]cty.Value{object("arn", cty.StringVal("arn:topic"))}))
	p := m.plan("{" + place + `"consul_image": "c:1", "consul_ecs_image": "e:1", "alarm_actions": ["arn:a"], "alarm_emails": ["a@b.example"]}`)
	p.context.Functions = maps.Clone(functions)
	p.context.Functions["toset"] = stdlib.MakeToFunc(cty.Set(cty.String))

	const subscription = "[map[endpoint:a@b.example protocol:email topic_arn:arn:topic]]"
	if got := fmt.Sprint(p.resources("aws_sns_topic_subscription")); got != subscription {
		t.Errorf("the subscriptions are %s, want %s", got, subscription)
	}
	for _, alarm := range p.resources("aws_cloudwatch_metric_alarm") {
		if got, want := fmt.Sprint(alarm["alarm_actions"], alarm["ok_actions"]), "[arn:a arn:topic] [arn:a arn:topic]"; got != want {
			t.Errorf("%s has the actions %s, want %s", alarm["alarm_name"], got, want)
		}
	}
}

func TestControlPlane_AlarmsLeadToHeadlines(t *testing.T) {
	tier.In(t, "ci:long")
	const command = "aws logs tail /ecs/prod --region us-west-2 --since 1h --format short --filter-pattern ErrorHeadline"
	var names []any
	for _, alarm := range controlPlane(t, `"name": "prod"`).resources("aws_cloudwatch_metric_alarm") {
		if strings.HasSuffix(alarm["alarm_description"].(string), command) {
			names = append(names, alarm["alarm_name"])
		}
	}
	if got, want := fmt.Sprint(names), "[prod-another-lasting-error prod-lasting-error]"; got != want {
		t.Errorf("the alarms with the command %q are %s, want %s", command, got, want)
	}
}
