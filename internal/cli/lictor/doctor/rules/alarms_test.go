package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
)

func TestAlarms_Recipients(t *testing.T) {
	const topic = "arn:aws:sns:us-west-2:123456789012:"
	denied := &smithy.GenericAPIError{Code: "AuthorizationError"}
	subscribed := map[string]facts.Read[bool]{
		topic + "confirmed": facts.Of(true, nil), topic + "pending": facts.Of(false, nil), topic + "foreign": facts.Of(false, denied),
	}
	alarm := func(actions ...string) facts.Alarm {
		return facts.Alarm{Servers: "prod", Actions: actions, Enabled: true}
	}
	disabled := facts.Alarm{Servers: "prod", Actions: []string{topic + "confirmed"}}
	other := facts.Alarm{Servers: "a-test", Actions: []string{topic + "confirmed"}, Enabled: true}

	for _, c := range []struct {
		name                    string
		alarms                  []facts.Alarm
		err                     error
		wantResults, wantAdvice string
	}{
		{name: "no alarm", wantResults: "skipped"},
		{name: "no permission", err: denied, wantResults: "skipped"},
		{name: "no action", alarms: []facts.Alarm{alarm(), alarm()}, wantAdvice: "no action"},
		{name: "disabled", alarms: []facts.Alarm{disabled, alarm()}, wantAdvice: "disabled"},
		{name: "not confirmed", alarms: []facts.Alarm{alarm(topic + "pending")}, wantAdvice: "pending has no confirmed subscription"},
		{name: "one of several", alarms: []facts.Alarm{alarm(), alarm(topic+"foreign", topic+"confirmed")}, wantResults: "ok"},
		{name: "a function", alarms: []facts.Alarm{alarm("arn:aws:lambda:us-west-2:123456789012:function:page")}, wantResults: "ok"},
		{name: "an unreadable topic", alarms: []facts.Alarm{alarm(topic+"pending", topic+"foreign")}, wantResults: "skipped"},
		{name: "only another cluster has one", alarms: []facts.Alarm{other, alarm()}, wantResults: "ok", wantAdvice: "alarms of prod"},
	} {
		f := &facts.Facts{Checks: []facts.Check{facts.CheckAlarms}, Alarms: facts.Alarms{All: facts.Of(c.alarms, c.err), Subscribed: subscribed}}
		f.AWS.Caller = facts.Of("arn:aws:iam::123456789012:user/reader", nil)
		report := Find(f)

		var results, advice string
		for _, r := range report.Results {
			results += string(r.Level)
		}
		for _, r := range report.Advice {
			advice += fmt.Sprint(r.Finding)
		}
		if results != c.wantResults || !strings.Contains(advice, c.wantAdvice) || (advice == "") != (c.wantAdvice == "") {
			t.Errorf("%s: the results are %q with the advice %q, want %q and %q", c.name, results, advice, c.wantResults, c.wantAdvice)
		}
	}
}
