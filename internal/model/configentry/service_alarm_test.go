package configentry

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestServiceAlarm_Fields(t *testing.T) {
	for _, c := range []struct{ fields, want string }{
		{fields: `"ExpectedStatuses": [404, " 3XX", "NOT_FOUND", "Other-5xx"]`, want: `["404","3xx","gRPC NotFound","other 5xx"]`},
		{fields: `"abandoned_calls": "Expected", "learned_findings": "WARNING"`, want: `"expected","LearnedFindings":"warning"`},
		{fields: `"SlowAfter": "2500ms", "FailedPercent": "0.5", "For": 600`, want: `"SlowAfter":"2.5s","FailedPercent":0.5,"For":"10m0s"`},
		{fields: `"SlowAfter": "0s", "FailedPercent": 0`, want: `"SlowAfter":"0s","FailedPercent":0`},
		{fields: `"ExpectedStatuses": ["4xx"], "FailedStatuses": ["401"]`, want: `"FailedStatuses":["401"]`},

		{fields: `"ExpectedStatuses": [302]`, want: `ExpectedStatuses[0]: proxies do not count the status "302": use "3xx"`},
		{fields: `"FailedStatuses": ["404", "409"]`, want: `FailedStatuses[1]: proxies do not count the status "409": use "other 4xx"`},
		{fields: `"FailedStatuses": ["204"]`, want: "it is always a success"},
		{fields: `"ExpectedStatuses": ["DEADLINE_EXCEEDED"]`, want: "set AbandonedCalls"},
		{fields: `"ExpectedStatuses": ["404"], "FailedStatuses": [404]`, want: `FailedStatuses[0]: the status "404" is already in`},
		{fields: `"AbandonedCalls": "ignore"`, want: `invalid AbandonedCalls: "ignore": must be one of expected, failed`},
		{fields: `"SlowAfter": "2s"`, want: "SlowAfter: proxies do not count requests by 2s: use one of 1ms"},
		{fields: `"FailedPercent": 101`, want: "FailedPercent must be from 0 to 100"},
		{fields: `"FailedCalls": 0`, want: "FailedCalls must be from 1"},
		{fields: `"For": "0s"`, want: "For must be from 20s to 24h"},
	} {
		e, err := DecodeJSON([]byte(`{"Kind": "service-alarm", "Name": "api", ` + c.fields + `}`))
		if err == nil {
			e.Scope = tenancy.Default
			err = e.Normalize()
		}
		var got []byte
		if err == nil {
			got, err = json.Marshal(e)
		}
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), c.want) {
			t.Errorf("%s gives %s, want %s", c.fields, got, c.want)
		}
	}
}
