package doctor

import (
	"io"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// checkCodes checks that the doctor's own results have a row, a subject, and a value for each of its placeholders.
func checkCodes(t *testing.T, list []result) {
	t.Helper()
	for _, r := range list {
		ofServers := slices.Contains([]string{"attention", "autopilot", "calls"}, r.Check) // fake ones may lack a code
		row := r.Code.Definition()
		if r.Severity != finding.OK && row.Severity == "" && !ofServers {
			t.Errorf("%v has no row", r)
		}
		if r.Subject.About == "" {
			t.Errorf("%v has no subject", r)
		}
		if row.Permission == finding.Local && regexp.MustCompile(`\{[a-z_]+\}`).MatchString(r.What+r.Remedy) {
			t.Errorf("%v has a placeholder", r)
		}
	}
}

// problems returns the errors, and without any the warnings.
func problems(all []result) []result {
	if found := withSeverity(all, finding.Error); len(found) > 0 {
		return found
	}
	return withSeverity(all, finding.Warning)
}

func TestOutput_Finding(t *testing.T) {
	c := newTestTask(t, "api")
	api, web := configentry.Service{Name: "api", Scope: tenancy.Default}, configentry.Service{Name: "web", Scope: tenancy.Default}
	f := finding.Finding{Code: finding.AppErrors, Severity: finding.Error, Headline: "h", What: "w", Remedy: "r\ns", Command: "run"}
	f.Source = web
	f.Subject = finding.OfService(api)
	f.Origin = finding.Subject{About: finding.AboutZone, Name: "a"}
	f.Changes = []finding.Change{{Time: time.Unix(0, 0).UTC(), Service: api, Kind: finding.ChangeOfTasks, What: "4 tasks became 1"}}
	f.Effects = []finding.Effect{{Headline: "one"}, {Headline: "one"}, {Headline: "two"}}
	f.MoreEffects = 2
	serversReport(attentionapi.Calls, f)(c)

	list, _, _ := c.runDoctor()
	want := result{
		Check: "calls", Code: f.Code, Severity: finding.Error, Headline: "h", What: "w", Remedy: "r s. Command: run",
		Subject: f.Subject, Source: web, Origin: f.Origin, Changes: f.Changes, Effects: f.Effects, MoreEffects: 2,
	}
	if got := problems(list); !reflect.DeepEqual(got, []result{want}) {
		t.Errorf("the JSON has %+v, want %+v", got, want)
	}

	text := `error    calls: h
         w
         effects: one; two; and 3 more
         changes: 00:00:00 UTC api: 4 tasks became 1
         → r s. Command: run
         see ` + f.Code.Reference() + "\n"
	if got := c.printText(); !strings.HasPrefix(got, text) {
		t.Errorf("the doctor prints\n%s\nwant\n%s", got, text)
	}
}

// printText returns the output for people, after runDoctor has set up the task.
func (c *testTask) printText() string {
	var out strings.Builder
	env := &command.Env{Out: &out, Err: io.Discard, Getenv: os.Getenv}
	root := &command.Command{Name: "lictor", Sub: []*command.Command{Command()}}
	command.Run(c.t.Context(), env, root, []string{"doctor", "-agent-addr", c.servers.URL})
	return out.String()
}

func TestOutput_PastLogin(t *testing.T) {
	for ago, want := range map[time.Duration]string{
		40 * time.Second:  "error: web cannot log in",
		210 * time.Second: "warning: web cannot log in (no attempt for 3m30s)",
	} {
		c := newTestTask(t, "api")
		now := time.Now().Round(0)
		c.now = func() time.Time { return now }
		login := []finding.Finding{deniedLogin("role/web", now.Add(-ago))}
		c.answers["/v1/operator/attention"] = []attentionapi.Concern{{Kind: attentionapi.Logins, Cluster: true, Count: 1, Items: login}}
		list, _, _ := c.runDoctor()
		if got := problems(list)[0]; string(got.Severity)+": "+got.Headline != want {
			t.Errorf("%v after the last attempt the result is %+v, want %q", ago, got, want)
		}
	}
}

func TestOutput_Advice(t *testing.T) {
	c := newTestTask(t, "api")
	c.answers["/v1/operator/attention"] = []attentionapi.Concern{{Kind: attentionapi.Calls, Advice: []finding.Finding{
		finding.New(finding.SettingNeedsEnvoy, finding.Subject{}, nil),
		finding.New(finding.LoadBalancerWithoutSetting, finding.Subject{}, finding.Values{"services": "web"}),
	}}}
	_, printed, err := c.runDoctor()
	if err != nil || strings.Count(printed, `"`+string(finding.SettingNeedsEnvoy)) != 1 {
		t.Errorf("the doctor returns %v and prints %s, want no error and the advice once", err, printed)
	}
	const want = "Not measured: For web, the load balancer's calls are not measured"
	if text := c.printText(); !strings.Contains(text, want) || strings.Count(text, "\nadvice ") != 1 {
		t.Errorf("the doctor prints %s, want one advice, and %q", text, want)
	}
}
