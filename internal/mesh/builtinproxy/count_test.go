package builtinproxy

import (
	"context"
	"testing"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestProxy_ReportsAllowedAndDeniedConnections(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	a, book := newAgent(t), &callstats.History{}
	api := a.start(Config{Settings: publicFor("api", echo(t, "api")), Report: func(_ context.Context, f []callstats.Counts) error {
		book.Add(f...)
		return nil
	}})
	a.change(func() { a.instances["api"] = []string{api.at[PublicListener]} })
	web, jobs := a.start(Config{Settings: upstreamTo("web", "api")}), a.start(Config{Settings: upstreamTo("jobs", "api")})
	a.deny("jobs", true)
	testkit.Eventually(t, "calls of both", func() bool {
		_, err := call(web.at["api"], "hello")
		_, refused := call(jobs.at["api"], "hello")
		return err == nil && refused != nil
	})
	testkit.Eventually(t, "reports of both services", func() bool {
		found := map[string]callstats.Counts{}
		for _, f := range book.Counts() {
			if f.Destination.Name != "api" || f.Destination.Scope != tenancy.Default || f.Last.IsZero() {
				t.Fatalf("%+v", f)
			}
			found[f.Source.Name] = f
		}
		const reason = "Matched L4 intention: default/jobs => default/api (Precedence: 9, Action: DENY)"
		return found["web"].Allowed > 0 && found["web"].Denied == 0 && found["jobs"].Denied > 0 && found["jobs"].Reason == reason
	})
}
