package calldiag

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

func TestFindings_StarvedCaller(t *testing.T) {
	for _, c := range []struct {
		name             string
		upstreams        int
		failing          int             // of the upstreams, for web
		cause, atCalled  callstats.Cause // that the proxies of web and of these upstreams report
		exhausted        callstats.Cause
		otherCallerWorks bool
		want             string
	}{
		{name: "short of CPU", upstreams: 7, failing: 7, cause: callstats.Timeout, want: "caller-starved"},
		{name: "no connections", upstreams: 7, failing: 5, cause: callstats.Unreachable, want: "caller-starved"},
		{
			name: "out of files", upstreams: 7, failing: 7, cause: callstats.Unreachable, exhausted: callstats.ProxyFiles,
			want: "proxy-out-of-files",
		},
		{
			name: "out of ports, and the upstreams see it give up", upstreams: 7, failing: 7, cause: callstats.Abandoned,
			atCalled: callstats.Abandoned, exhausted: callstats.ProxyPorts, otherCallerWorks: true, want: "proxy-out-of-ports",
		},
		{
			name: "two upstreams that serve others", upstreams: 2, failing: 2, cause: callstats.Abandoned, atCalled: callstats.Abandoned,
			otherCallerWorks: true, want: "caller-starved",
		},
		{name: "two upstreams without others", upstreams: 2, failing: 2, cause: callstats.Timeout, want: "outbound-timeout outbound-timeout"},
		{name: "a minority", upstreams: 7, failing: 3, cause: callstats.Timeout, want: "outbound-timeout outbound-timeout outbound-timeout"},
		{
			name: "the upstreams hang", upstreams: 3, failing: 3, cause: callstats.Abandoned, atCalled: callstats.Abandoned,
			want: "app-too-late app-too-late app-too-late",
		},
	} {
		m := newMesh(1)
		web, job := m.addTask("web", "1", "a", works), m.addTask("job", "1", "a", works)
		if c.exhausted != "" {
			m.failures[web][callstats.Failure{Cause: c.exhausted}] = 1
		}
		for n := range c.upstreams {
			name := fmt.Sprint("up", n)
			called := m.addTask(name, "1", "a", works)
			m.upstreams["web"] = append(m.upstreams["web"], name)
			for i := 0; c.otherCallerWorks && i < 100; i++ {
				m.call(job, []string{"job"}, name)
			}
			if n >= c.failing {
				continue
			}
			m.failures[web][callstats.Failure{Cause: c.cause, Upstream: named(name)}] = 80
			m.failures[web][callstats.Failure{Cause: callstats.Errors, Upstream: named(name)}] = 80
			if c.atCalled != "" {
				m.failures[called][callstats.Failure{Cause: c.atCalled}] = 80
			}
		}

		got := finding.Summaries(finding.Group(Findings(m.run("web", 100))))
		var codes []string
		for _, f := range got {
			if f.Severity == finding.Error {
				codes = append(codes, string(f.Code))
			}
		}
		if strings.Join(codes, " ") != c.want || len(codes) != len(got) {
			t.Errorf("%s: the problems are%s\nwant the errors %s", c.name, describeAll(got), c.want)
		} else if len(got) == 1 && (got[0].Name != "web" || strings.Count(got[0].Affected(), "up") != c.failing) {
			t.Errorf("%s: %s affects %q, want web with its %d upstreams", c.name, got[0], got[0].Affected(), c.failing)
		}
	}
}
