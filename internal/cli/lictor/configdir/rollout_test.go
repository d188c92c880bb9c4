package configdir

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

func redirect(to string) string {
	return fmt.Sprintf(`{"Kind": "service-resolver", "Name": "api", "Redirect": {"Service": %q}}`, to)
}

func allow(destination, source string) string {
	return fmt.Sprintf("Kind = \"service-intentions\"\nName = %q\nSources = [{Name = %q, Action = \"allow\"}]\n", destination, source)
}

// startMove applies a route to blue, and writes the files that move it and its intention to green.
func startMove(t *testing.T) *cluster {
	c := newOwnedCluster(t)
	c.write("api.json", redirect("blue"), "blue.hcl", allow("blue", "web"))
	c.run("apply -yes", 0)
	c.write("api.json", redirect("green"), "blue.hcl", "", "green.hcl", allow("green", "web"))
	return c
}

// proxyOfWeb makes the servers report one proxy, with the result of state.
func (c *cluster) proxyOfWeb(state func() proxycfg.SyncState) {
	var mu sync.Mutex
	servers := c.Handler
	c.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/connect/proxies/unsynced" {
			servers.ServeHTTP(w, r)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		list := []proxycfg.SyncStatus{{Service: "web", Scope: tenancy.Default, ID: "web-1", Node: "n2", State: state()}}
		if list[0].State == proxycfg.Synced {
			list = nil
		}
		_ = json.NewEncoder(w).Encode(list)
	})
}

func TestApply_Steps(t *testing.T) {
	c := startMove(t)
	c.run("apply -plan -prune", 2, `in 3 steps, each after the proxies have the one before:
  1. grant: service-intentions green
  2. route: service-resolver api
  3. revoke: service-intentions blue
`)
	var seen []string // the state at each request for the proxies; they need a second one after each write
	c.proxyOfWeb(func() proxycfg.SyncState {
		routed := c.index("service-resolver/api") > c.index("service-intentions/green") && c.index("service-intentions/green") != 0
		seen = append(seen, fmt.Sprint(c.index("service-intentions/green") != 0, routed, c.index("service-intentions/blue") == 0))
		if len(seen)%2 == 0 {
			return proxycfg.Stale
		}
		return proxycfg.Synced
	})
	c.run("apply -yes -prune -drain 0", 0, "Step 3 of 3 (revoke) is written.")
	const want = "false false false; true false false; true false false; true true false; true true false"
	if got := strings.Join(seen, "; "); got != want {
		t.Errorf("SAFETY: granted, routed and revoked while apply waited: %s, want %s", got, want)
	}
	c.run("apply -plan -prune", 0)
}

func TestApply_StuckProxy(t *testing.T) {
	for _, state := range []proxycfg.SyncState{proxycfg.Stale, proxycfg.Disconnected} {
		c := startMove(t)
		c.write("all.hcl", allow("*", "new"), "db.hcl", allow("db", "job"))
		c.Must("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"*","Sources":[{"Name":"old","Action":"allow"}]}`, nil)
		route := c.index("service-resolver/api")
		c.proxyOfWeb(func() proxycfg.SyncState {
			if c.index("service-intentions/green") == 0 {
				return proxycfg.Synced
			}
			return state
		})
		c.run("apply -yes -prune -wait 10ms", 1, "service-intentions * (interim)", `"web-1" of web on n2: `+stateTexts[state],
			"stopped after step 1 of 3 (grant)")
		if c.index("service-resolver/api") != route || c.index("service-intentions/blue") == 0 {
			t.Fatal("SAFETY: apply went on without the proxy")
		}
		c.run("apply -yes -prune -wait 10ms -drain 0", 0, "continuing without these proxies", `"web-1"`, "Step 2 of 2 (revoke)")
		c.run("apply -plan -prune", 0)
	}
}

// Only the revocation is left for the second run, which still has to wait for the routes of the first.
func TestApply_ResumesBeforeRevocation(t *testing.T) {
	c := startMove(t)
	route := c.index("service-resolver/api")
	c.proxyOfWeb(func() proxycfg.SyncState {
		if c.index("service-intentions/blue") == 0 {
			t.Error("SAFETY: the revocation was written before the wait")
		}
		if c.index("service-resolver/api") == route {
			return proxycfg.Synced
		}
		return proxycfg.Stale
	})
	c.run("apply -yes -prune -wait 10ms", 1, "stopped after step 2 of 3 (route)")
	c.run("apply -yes -prune -wait 10ms -drain 0", 0, "continuing without these proxies", `"web-1"`, "Changes applied: 1.")
}

func TestApply_ProxiesWithoutAcks(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := startMove(t)
	c.proxyOfWeb(func() proxycfg.SyncState { return proxycfg.Unknown })
	c.run("apply -yes", 0, "cannot confirm a step", `"web-1" of web on n2`, "Step 2 of 2 (route)")
}

func TestApply_OneTransaction(t *testing.T) {
	c := startMove(t)
	c.proxyOfWeb(func() proxycfg.SyncState {
		t.Error("apply has requested the status of the proxies")
		return proxycfg.Synced
	})
	c.run("apply -yes -prune -wait 0", 0)
	c.write("green.hcl", allow("green", "job"), "blue.hcl", allow("blue", "web"))
	c.run("apply -yes", 0)
}

func TestApply_PermissionOfLastStep(t *testing.T) {
	c := startMove(t)
	c.token = c.Token("ci", `service_prefix "" { policy = "write" intentions = "write" } service "blue" { policy = "read" }`)
	c.run("apply -yes -prune", 1, `'intention:write' on "blue"`, "nothing was changed")
	if c.index("service-intentions/green") != 0 {
		t.Error("SAFETY: the first step of a denied change was written")
	}
}

func TestApply_ChangedBetweenSteps(t *testing.T) {
	c := startMove(t)
	c.proxyOfWeb(func() proxycfg.SyncState {
		if c.index("service-intentions/green") != 0 {
			c.Must("DELETE", "/v1/config/service-intentions/green", "", nil)
		}
		return proxycfg.Synced
	})
	c.run("apply -yes -prune", 1, "service-intentions green has changed since the plan", "stopped after step 1 of 3")
}

// The protocol is written with the step that needs it.
func TestApply_StepsWithProtocols(t *testing.T) {
	c := startMove(t)
	c.write("api.json", `{"Kind":"service-splitter","Name":"api","Splits":[{"Weight":100,"Service":"green"}]}`,
		"a.hcl", defaults("api", "http"), "g.hcl", defaults("green", "http"))
	c.run("apply -yes -prune -drain 0", 0, "Step 3 of 3")
	c.write("api.json", redirect("blue"), "a.hcl", "", "g.hcl", defaults("green", "tcp"), "green.hcl", "", "blue.hcl", allow("blue", "web"))
	c.run("apply -yes -prune -drain 0", 0, "Step 3 of 3")
	c.run("apply -plan -prune", 0)
}

func TestApply_RenameSamenessGroup(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newOwnedCluster(t)
	write := func(group string) {
		for name, text := range map[string]string{
			"group":    `"sameness-group","Name":"GROUP","IncludeLocal":true,"Members":[{"Peer":"west"}]`,
			"db":       `"service-intentions","Name":"db","Sources":[{"Name":"web","SamenessGroup":"GROUP","Action":"allow"}]`,
			"resolver": `"service-resolver","Name":"db","Failover":{"*":{"SamenessGroup":"GROUP"}}`,
			"exports":  `"exported-services","Name":"default","Services":[{"Name":"db","Consumers":[{"SamenessGroup":"GROUP"}]}]`,
		} {
			c.write(name+".json", `{"Kind":`+strings.ReplaceAll(text, "GROUP", group)+"}")
		}
	}
	write("shops")
	c.run("apply -yes", 0)
	write("stores")
	c.run("apply -yes", 1, "a member of only one group", "-prune deletes them")
	c.Must("PUT", "/v1/config", `{"Kind":"service-resolver","Name":"x","Failover":{"*":{"SamenessGroup":"shops"}}}`, nil)
	c.run("apply -yes -prune", 1, `the service-resolver entry "x" refers to it`, "nothing was changed")
	c.Must("DELETE", "/v1/config/service-resolver/x", "", nil)

	c.run("apply -yes -prune", 0, "1 to create, 3 to change, 1 to delete")
	if group := c.index("sameness-group/stores"); group != c.index("service-intentions/db") || c.index("sameness-group/shops") != 0 {
		t.Error("the group was not renamed in one transaction")
	}
	write("markets")
	c.write("db.json", `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"job","SamenessGroup":"markets","Action":"allow"}]}`)
	c.run("apply -yes -prune -drain 0", 0, "Step 3 of 3")
	c.run("apply -plan -prune", 0)
}
