package historyapi_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestChanges_AuthorAndDifference(t *testing.T) {
	w, a := newAPI(t)
	author := &acl.Author{AccessorID: "a1", Name: "Deployments", Scope: tenancy.Default}
	set := func(e configentry.Entry) fsm.Command {
		e.Name, e.Scope = "web", tenancy.Default
		return fsm.ConfigEntrySet{Entry: e, Author: author}
	}
	defaults := func(protocol string) fsm.Command {
		return set(configentry.Entry{Kind: configentry.KindServiceDefaults, ServiceDefaults: &configentry.ServiceDefaults{Protocol: protocol}})
	}
	web := configentry.Service{Name: "web", Scope: tenancy.Default}
	shop := configentry.Service{Name: "shop", Scope: tenancy.Default}
	certificate := &configentry.InlineCertificate{Certificate: strings.Repeat("c", 500), PrivateKey: "secret"}
	newest := func(caller acl.Caller) string {
		answer, _, err := a.Changes(apitest.Ctx, caller, tenancy.Default, "web", operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		data, _ := json.Marshal(answer.Changes[0])
		return strings.ReplaceAll(string(data), `\"`, "'")
	}
	for _, c := range []struct {
		command fsm.Command
		want    string
	}{
		{defaults("http"), `[{"Field":"Protocol","After":"'http'"}]`},
		{defaults("grpc"), `[{"Field":"Protocol","Before":"'http'","After":"'grpc'"}]`},
		{set(intentions("web", "shop", "allow").Entry), `[{"Field":"Action","After":"'allow'"}]`},
		{set(intentions("web", "shop", "deny").Entry), `[{"Field":"Action","Before":"'allow'","After":"'deny'"}]`},
		{fsm.IntentionDelete{Destination: web, Source: shop, Author: author}, `[{"Field":"Action","Before":"'deny'"}]`},
		{set(configentry.Entry{Kind: configentry.KindInlineCertificate, InlineCertificate: certificate}), `ccc…"}]`},
		{fsm.ConfigEntryDelete{Kind: configentry.KindServiceDefaults, Scope: tenancy.Default, Name: "WEB", Author: author},
			`"Before":"'grpc'"}]`},
	} {
		w.Propose(c.command)
		if got := newest(w.Root); !strings.Contains(got, c.want) || !strings.Contains(got, "Deployments") || strings.Contains(got, "secret") {
			t.Errorf("change after %T = %s, want the author and %s", c.command, got, c.want)
		}
	}
	got := newest(w.Caller(tenancy.Default, `service "web" { policy = "read" }`))
	if !strings.Contains(got, `"AccessorID":"a1"`) || strings.Contains(got, "Deployments") {
		t.Errorf("change without acl:read = %s, want the accessor ID without the name", got)
	}
	if got := newest(w.Root); !strings.Contains(got, "Deployments") {
		t.Errorf("change = %s: another reader has removed the name", got)
	}
}

// The writer of the state computes differences, so their memory must not be the product of a key's length and its values.
func TestChanges_LongKeyIsOneField(t *testing.T) {
	w, a := newAPI(t)
	config := map[string]any{strings.Repeat("k", 1000): []any{"a", "b", "c"}}
	w.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{
		Kind: configentry.KindProxyDefaults, Name: "global", Scope: tenancy.Default, ProxyDefaults: &configentry.ProxyDefaults{Config: config},
	}})
	answer, _, err := a.AllChanges(apitest.Ctx, w.Root, tenancy.Default, operation.Read{})
	if err != nil || len(answer.Changes) == 0 {
		t.Fatalf("AllChanges() = %+v, %v, want a change", answer, err)
	}
	var values []string
	for _, f := range answer.Changes[0].Difference.Fields {
		if strings.HasPrefix(f.Field, "Config.k") {
			values = append(values, f.After)
		}
	}
	if len(values) != 1 || values[0] != `["a","b","c"]` {
		t.Errorf("values of the long key = %q, want the list as one value", values)
	}
}

// A proxy's setting can be on by default, so false and 0 are values there.
func TestChanges_SettingThatIsTurnedOff(t *testing.T) {
	w, a := newAPI(t)
	for _, config := range []map[string]any{{}, {"rebalance_connections": false, "local_request_timeout_ms": 0}} {
		w.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{
			Kind: configentry.KindProxyDefaults, Name: "global", Scope: tenancy.Default, ProxyDefaults: &configentry.ProxyDefaults{Config: config},
		}})
	}
	response, _, err := a.AllChanges(apitest.Ctx, w.Root, tenancy.Default, operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	got, _ := json.Marshal(response.Changes[0].Difference)
	const want = `{"Fields":[{"Field":"Config.local_request_timeout_ms","After":"0"},` +
		`{"Field":"Config.rebalance_connections","After":"false"}]}`
	if string(got) != want {
		t.Errorf("difference = %s, want %s", got, want)
	}
}
