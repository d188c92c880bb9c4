package doctor

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestDoctor_AcceptAuditMode(t *testing.T) {
	const listed = 50 // by the servers
	for _, c := range []struct {
		name, accept  string
		audited, more int // more are other findings beyond the listed ones
		want          error
		hint          string
	}{
		{name: "another code", accept: "only-one-server", audited: 1, want: command.ExitCode(2)},
		{name: "all services", accept: "audit-mode", audited: 2},
		{name: "its service", accept: "audit-mode:team/s0", audited: 1},
		{name: "one of two", accept: "audit-mode:team/s0", audited: 2, want: command.ExitCode(2)},
		{name: "another namespace", accept: "audit-mode:s0", audited: 1, want: command.ExitCode(2), hint: "audit-mode:team/s0 would"},
		{name: "more than are listed", accept: "audit-mode", audited: 60},
		{name: "and another finding", accept: "audit-mode", audited: 60, more: 1, want: command.ExitCode(2)},
	} {
		concern := attentionapi.Concern{Kind: attentionapi.Settings, Count: c.audited + c.more}
		var entries []map[string]any
		for i := range c.audited {
			to := configentry.Service{Name: fmt.Sprint("s", i), Scope: tenancy.Scope{Partition: "default", Namespace: "team"}}
			entries = append(entries, map[string]any{"Name": to.Name, "Namespace": to.Namespace, "Mode": "audit"})
			f := clusterdiag.AuditMode(to)
			if i < listed {
				concern.Items = append(concern.Items, f)
			}
		}
		task := newTestTask(t, "api")
		respondWith("/v1/operator/attention", []attentionapi.Concern{concern})(task)
		respondWith("/v1/config/service-intentions", entries)(task)
		task.args = append(task.args, "-accept", c.accept)

		list, printed, err := task.runDoctor()
		if strings.Contains(printed, "matches no warning") != (c.hint != "") || !strings.Contains(printed, c.hint) {
			t.Errorf("%s: the doctor prints %s, want the hint %q", c.name, printed, c.hint)
		}
		if fmt.Sprint(err) != fmt.Sprint(c.want) {
			text, _ := json.Marshal(withSeverity(list, finding.Warning))
			t.Errorf("%s: the doctor returns %v with %.500s, want %v", c.name, err, text, c.want)
		}
	}
}
