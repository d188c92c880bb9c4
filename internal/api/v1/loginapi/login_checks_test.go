package loginapi_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

const ecsNode = "arn:aws:ecs:us-east-1:" + awslocal.DemoAccount + ":cluster/shop"

func (c *taskCluster) register(node string) {
	proxy := catalog.Service{
		Kind: catalog.KindConnectProxy, ID: "proxy", Service: "web-sidecar-proxy", Scope: tenancy.Default,
		Meta: map[string]string{"task-id": taskID, "task-arn": "arn:aws:ecs:us-east-1:" + awslocal.DemoAccount + ":task/shop/" + taskID},
	}
	proxy.Proxy.DestinationServiceName = "web"
	c.Propose(fsm.Register{
		Node: catalog.Node{Node: node, Address: taskIP, Scope: tenancy.Default}, Instance: &catalog.Instance{Service: proxy},
	})
}

// critical runs a round in which the proxy's stream has a state, "" for none, and reports whether the instance is then critical.
func (c *taskCluster) critical(stream proxycfg.SyncState) bool {
	streams := func(context.Context) ([]proxycfg.SyncStatus, bool) {
		if stream == "" {
			return nil, true
		}
		return []proxycfg.SyncStatus{{Service: "web", ID: "proxy", Scope: tenancy.Default, State: stream}}, true
	}
	if err := (&loginapi.LoginChecks{Logins: c.Logins, Streams: streams, Log: c.entities.Log}).Round(apitest.Ctx); err != nil {
		c.T.Fatal(err)
	}
	return len(apitest.Must(c.Store.Read().FailingChecks(tenancy.Default))(c.T)) > 0
}

func (c *taskCluster) untag() {
	c.rewrite = append(c.rewrite, taskrole.TagServiceName, "other")
	c.wantLogin(false)
}

func (c *taskCluster) retag() {
	c.rewrite = []string{"<Value>web<", "<Value>api<"}
	c.wantLogin(true)
}

func (c *taskCluster) distrust() {
	c.trust(map[string]any{"BoundIAMPrincipalARNs": webRole + "2"})
	c.wantLogin(false)
}

func TestLoginChecks(t *testing.T) {
	tier.In(t, "ci:long")
	const valid, expiring, expired = time.Minute, time.Hour - 10*time.Second, 2 * time.Hour
	unverified := func(source string) func(*taskCluster) {
		return func(c *taskCluster) { _, _ = c.logIn("deleted", source) }
	}
	throttled := func(c *taskCluster) {
		c.failIAM(http.StatusBadRequest, "text/xml", "Throttling")
		c.wantLogin(false)
	}
	other := func(rewrite ...string) func(*taskCluster) {
		return func(c *taskCluster) { c.rewrite = rewrite; c.distrust() }
	}
	for _, tc := range []struct {
		name     string
		token    time.Duration // its age
		login    func(*taskCluster)
		stream   proxycfg.SyncState
		critical bool
	}{
		{"denied with a valid token", valid, (*taskCluster).distrust, proxycfg.Synced, false},
		{"denied shortly before the expiry", expiring, (*taskCluster).distrust, proxycfg.Synced, true},
		{"denied after the expiry", expired, (*taskCluster).distrust, "", true},
		{"denied while only health-sync has a token", valid, (*taskCluster).distrust, "", true},
		{"untagged", expired, (*taskCluster).untag, "", true},
		{"tagged as another service", valid, (*taskCluster).retag, "", true},
		{"the auth method is deleted", expired, unverified(taskIP), "", true},
		{"no login", expired, func(*taskCluster) {}, "", false},
		{"AWS fails", expired, throttled, "", false},
		{"another address names the task", expired, unverified("127.0.0.8"), "", false},
		{"another account names the task", expired, other(awslocal.DemoAccount, "999999999999"), "", false},
		{"another session names the task", expired, other(taskID, "other"), "", false},
	} {
		for kind, node := range map[string]string{"sidecar": ecsNode, "client agent": taskID} {
			t.Run(tc.name+"/"+kind, func(t *testing.T) {
				c := newTaskCluster(t)
				c.wantLogin(true)
				c.register(node)
				c.Clock = c.Clock.Add(tc.token)
				tc.login(c)
				if got := c.critical(tc.stream); got != tc.critical {
					t.Fatalf("critical = %t, want %t", got, tc.critical)
				}
				if tc.critical && tc.token == expired && !c.critical(proxycfg.Synced) {
					t.Fatal("a stream that has outlived its token removes the check")
				}
				c.restart()
				if got := c.critical(tc.stream); got != tc.critical {
					t.Fatalf("with a new leader: critical = %t, want %t", got, tc.critical)
				}

				c.rewrite, c.iam = nil, nil
				c.trust(nil)
				c.wantLogin(true)
				if got := c.critical(proxycfg.Stale); got != tc.critical {
					t.Errorf("before the proxy has its configuration: critical = %t, want %t", got, tc.critical)
				}
				if c.critical(proxycfg.Synced) {
					t.Error("the instance is still critical")
				}
			})
		}
	}
}

// A denial counts only if it fits the account of the task, so an instance with another account could discard it.
func TestLoginChecks_ClaimOfAnotherService(t *testing.T) {
	c := newTaskCluster(t)
	c.wantLogin(true)
	c.register(ecsNode)
	claim := catalog.Service{
		Kind: catalog.KindConnectProxy, ID: "other", Service: "other-sidecar-proxy", Scope: tenancy.Default,
		Meta:  map[string]string{"task-id": taskID, "task-arn": "arn:aws:ecs:us-east-1:999999999999:task/shop/" + taskID},
		Proxy: catalog.Proxy{DestinationServiceName: "other"},
	}
	c.Propose(fsm.Register{
		Node: catalog.Node{Node: ecsNode, Scope: tenancy.Default}, SkipNodeUpdate: true,
		Instance: &catalog.Instance{Service: claim, ProvenTask: strings.Repeat("f", 32)},
	})
	c.Clock = c.Clock.Add(2 * time.Hour)
	c.distrust()
	if !c.critical("") {
		t.Error("SAFETY: the denied task is not critical")
	}
}

func TestRunningTasks(t *testing.T) {
	tier.In(t, "ci:long")
	list := func(services ...string) func(*taskCluster) {
		owners := map[string]any{"setup": map[string]any{"Roles": map[string]any{webRole: services}}}
		return func(c *taskCluster) { c.trust(map[string]any{taskrole.ConfigKey: owners}) }
	}
	byPath := func(c *taskCluster) { c.trust(nil) }
	sibling := func(login func(*taskCluster)) func(*taskCluster) {
		return func(c *taskCluster) { c.rewrite = []string{taskID, strings.Repeat("f", 32)}; login(c) }
	}
	for _, tc := range []struct {
		name          string
		before, after func(*taskCluster)
		problem       string
	}{
		{"by path", byPath, byPath, ""},
		{"listed", list("web"), list("api", "web"), ""},
		{"unlisted", list("web"), byPath, "no longer listed"},
		{"unlisted, and its path has admitted another task", list("web"), sibling(func(c *taskCluster) { byPath(c); c.wantLogin(true) }), ""},
		{"listed as another service", list("web"), list("api"), "another service"},
		{"another path", byPath, sibling((*taskCluster).distrust), "is not trusted"},
		{"untagged", byPath, sibling((*taskCluster).untag), "binding rules"},
		{"denied for another reason", byPath, func(c *taskCluster) { _, _ = c.logIn("deleted", taskIP) }, "last login was denied"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newTaskCluster(t)
			tc.before(c)
			c.wantLogin(true)
			c.register(ecsNode)
			tc.after(c)
			got := apitest.Must(c.Logins.RunningTasks(apitest.Ctx, c.Root, tenancy.Default))(t)
			if len(got) != 1 || !strings.Contains(got[0].Problem, tc.problem) || tc.problem == "" && got[0].Problem != "" {
				t.Fatalf("RunningTasks() = %+v, want one with the problem %q", got, tc.problem)
			}
			if want := c.Clock.Add(24 * time.Hour); !got[0].TokenExpiry.Equal(want) {
				t.Errorf("TokenExpiry = %s, want %s", got[0].TokenExpiry, want)
			}
		})
	}
}

// A mesh gateway without mesh:write gets no configuration, so callers have to use the others.
func TestLoginChecks_MeshGateway(t *testing.T) {
	for rules, critical := range map[string]bool{`mesh = "write"`: false, `mesh = "read"`: true} {
		c := newTaskCluster(t)
		c.Policy(tenancy.Default, "gateway", rules)
		c.Rule(authmethod.BindingRule{AuthMethod: "ecs", BindType: "policy", BindName: "gateway"})
		c.wantLogin(true)
		gateway := catalog.Service{
			Kind: catalog.KindMeshGateway, ID: "proxy", Service: "web", Scope: tenancy.Default,
			Meta: map[string]string{"task-id": taskID, "task-arn": "arn:aws:ecs:us-east-1:" + awslocal.DemoAccount + ":task/shop/" + taskID},
		}
		c.Propose(fsm.Register{
			Node: catalog.Node{Node: ecsNode, Address: taskIP, Scope: tenancy.Default}, Instance: &catalog.Instance{Service: gateway},
		})
		if got := c.critical(""); got != critical {
			t.Errorf("with %s: critical = %t, want %t", rules, got, critical)
		}
	}
}
