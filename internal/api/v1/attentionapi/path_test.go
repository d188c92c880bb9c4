package attentionapi_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestOnPath_Evidence(t *testing.T) {
	l := newLeader(t)
	want := func(when string, caller acl.Caller, want string) {
		t.Helper()
		found, err := l.watcher.API.OnPath(apitest.Ctx, caller, []configentry.Service{{Name: "web", Scope: tenancy.Default}})
		got := ""
		for _, f := range found {
			got += fmt.Sprintf("%s blocks=%t ", f.Code, f.Blocks)
		}
		if err != nil || got != want {
			t.Errorf("%s: OnPath() = %q, %v, want %q", when, got, err, want)
		}
	}
	const unknown = "proxies-unverified blocks=false "
	readsWeb := l.Caller(tenancy.Default, `service "web" { policy = "read" }`)
	l.task(catalog.Passing, "")
	l.pass(10 * time.Second)
	want("connected", l.Root, "")

	l.task(catalog.Critical, reason.CheckOutput(reason.ProxyHangs, "any text"))
	l.pass(20 * time.Second)
	want("hanging", l.Root, "proxy-hangs blocks=true ")
	want("hanging, without node:read", readsWeb, unknown)

	l.task(catalog.Passing, "")
	l.streams = nil
	want("just disconnected", l.Root, unknown)

	closed := proxycfg.StreamEnd{Scope: tenancy.Default, Node: clusterARN, ID: "p", Service: "web", Time: l.Clock.Add(time.Second)}
	denied := closed
	denied.Time, denied.Denial, denied.AuthMethod, denied.AuthMethodScope = l.Clock, proxycfg.TokenInvalid, "ecs", tenancy.Default
	l.watcher.API.OtherStreamEnds = func(context.Context) []proxycfg.StreamEnd { return []proxycfg.StreamEnd{denied} }
	want("denied by another server", readsWeb, "proxy-auth-method-deleted blocks=true ")
	want("denied, without service:read", l.Caller(tenancy.Default, `operator = "read"`), "")

	l.partial = true
	want("while a server does not respond", l.Root, unknown)
	l.partial = false
	l.watcher.API.StreamEnds = func() []proxycfg.StreamEnd { return []proxycfg.StreamEnd{closed} }
	want("accepted after the denial", l.Root, unknown)
}

func TestOnPath_CrashLoop(t *testing.T) {
	web := configentry.Service{Name: "web", Scope: tenancy.Default}
	for _, c := range []struct {
		name       string
		crashing   string // the family whose revision 7 is in the loop
		registered string // the revision of web's task
		want       bool
	}{
		{name: "between two crashes", crashing: "web", registered: "7", want: true},
		{name: "between two tasks", crashing: "web", want: true},
		{name: "another revision serves", crashing: "web", registered: "8"},
		{name: "another service", crashing: "api", registered: "7"},
	} {
		l := newLeader(t)
		if c.registered != "" {
			i := &catalog.Instance{Service: catalog.Service{ID: "p", Service: "web-proxy", Kind: catalog.KindConnectProxy, Scope: web.Scope}}
			i.Proxy.DestinationServiceName = web.Name
			i.Meta = map[string]string{"task-family": "web", "task-revision": c.registered}
			l.Propose(fsm.Register{Node: catalog.Node{Node: clusterARN, Scope: web.Scope}, Instance: i})
		}
		report := ecsstatus.Report{Cluster: clusterARN, Command: "controller"}
		report.Failures = crashes(c.crashing, l.Clock)
		if err := l.watcher.API.SetControllerStatus(l.Root, tenancy.DefaultName, &report); err != nil {
			t.Fatal(err)
		}

		found, err := l.watcher.API.OnPath(apitest.Ctx, l.Root, []configentry.Service{web})
		got := slices.ContainsFunc(found, func(f finding.Finding) bool { return f.Code == finding.CrashLoop && f.Service() == web })
		if err != nil || got != c.want {
			t.Errorf("%s: OnPath() = %+v, %v, want a crash loop: %t", c.name, found, err, c.want)
		}
	}
}
