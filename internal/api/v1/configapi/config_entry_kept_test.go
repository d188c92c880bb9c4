package configapi_test

import (
	"encoding/json"
	"fmt"
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func storedField(w *routestest.World, kind, name, field string) string {
	var entry map[string]json.RawMessage
	w.Must("GET", "/v1/config/"+kind+"/"+name, "", &entry)
	return string(entry[field])
}

func TestConfigWrite_KeepsOwnFields(t *testing.T) {
	const sources = `,"Sources":[{"Name":"web","Action":"allow"}]`
	for _, c := range []struct{ kind, name, rest, field, snakeCase, value string }{
		{"service-intentions", "api", sources, "Mode", "mode", `"audit"`},
		{"service-intentions", "api", sources, "Mode", "mode", `"enforce"`},
		{"proxy-defaults", "global", "", "Names", "names", `[{"Name":"db.internal","Port":5432,"Service":"db"}]`},
		{"service-defaults", "api", "", "Ports", "ports", `[{"Name":"admin","Protocol":"http"}]`},
		{"service-defaults", "api", "", "AccessLogs", "access_logs", `{}`},
		{"service-defaults", "api", "", "PrioritizeByLocality", "prioritize_by_locality", `{"Mode":"failover"}`},
		{"service-defaults", "api", "", "LocalSource", "local_source", `"instance"`},
		{"service-resolver", "api", "", "SlowStart", "slow_start", `"30s"`},
	} {
		t.Run(c.field, func(t *testing.T) {
			w := routestest.NewWorld(t)
			w.Must("PUT", "/v1/connect/intentions/mode?destination=*", `{"Mode":"audit"}`, nil)
			write := func(more string) string {
				w.Must("PUT", "/v1/config", fmt.Sprintf(`{"Kind":%q,"Name":%q%s%s}`, c.kind, c.name, c.rest, more), nil)
				return storedField(w, c.kind, c.name, c.field)
			}
			for _, empty := range []string{`""`, `[]`, `null`} {
				want := write(fmt.Sprintf(`,%q:%s`, c.field, c.value))
				if got := write(`,"Meta":{"a":"b"}`); got != want || got == "" {
					t.Errorf("%s = %q after a write without it, want %q", c.field, got, want)
				}
				if got := write(fmt.Sprintf(`,%q:%s`, c.snakeCase, empty)); got != "" {
					t.Errorf("%s = %q after a write with %s, want none", c.field, got, empty)
				}
			}
			write(fmt.Sprintf(`,%q:%s`, c.field, c.value))
			w.Must("PUT", "/v1/config-txn", fmt.Sprintf(`[{"Verb":"set","Entry":{"Kind":%q,"Name":%q%s}}]`, c.kind, c.name, c.rest), nil)
			if got := storedField(w, c.kind, c.name, c.field); got != "" {
				t.Errorf("%s = %q after a transaction without it, want none", c.field, got)
			}
		})
	}
}

func TestConfigWrite_KeepsOwner(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, c := range []struct{ meta, want string }{
		{`{"lictor-owner":"shop"}`, `{"lictor-owner":"shop"}`},
		{`null`, `{"lictor-owner":"shop"}`},
		{`{"a":"b"}`, `{"a":"b","lictor-owner":"shop"}`},
		{`{"lictor-owner":""}`, `{"lictor-owner":""}`},
		{`null`, ``},
	} {
		w.Must("PUT", "/v1/config", `{"Kind":"service-resolver","Name":"api","Meta":`+c.meta+`}`, nil)
		if got := storedField(w, "service-resolver", "api", "Meta"); got != c.want {
			t.Errorf("Meta = %s after a write of %s, want %s", got, c.meta, c.want)
		}
	}
}

// Writes without an index never fail because of each other, and none undoes a mode that is set meanwhile.
func TestConfigWrite_Concurrent(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	to := configentry.Service{Name: "api", Scope: tenancy.Default}
	var writers sync.WaitGroup
	for i := range 40 {
		entry := w.Entry(to.Scope, fmt.Sprintf(`{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web%d","Action":"allow"}]}`, i))
		writers.Go(func() {
			if out, err := w.Entries.Set(t.Context(), w.Root, entry, nil); err != nil || !out.Done {
				t.Errorf("Set() = %v, %v, want success", out, err)
			}
		})
		if i == 20 {
			if err := w.Intentions.SetMode(t.Context(), w.Root, to, configentry.Enforce); err != nil {
				t.Error(err)
			}
		}
	}
	writers.Wait()
	stored, _, err := w.State.Read().ConfigEntry(nil, configentry.KindServiceIntentions, to.Scope, to.Name)
	if err != nil || stored.ServiceIntentions.Mode != configentry.Enforce {
		t.Errorf("SAFETY: the entry is %+v, %v, want the mode enforce", stored.ServiceIntentions, err)
	}
}

func TestConfigDelete_NeverOpensAnEnforcedService(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/connect/intentions/mode?destination=*", `{"Mode":"audit"}`, nil)
	w.Must("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"api","Mode":"enforce","Sources":[{"Name":"web","Action":"allow"}]}`, nil)
	for _, want := range []bool{false, true} { // the second deletion is that of the mode
		w.Must("DELETE", "/v1/config/service-intentions/api", "", nil)
		var got struct{ Allowed bool }
		if w.Must("GET", "/v1/connect/intentions/check?source=web&destination=api", "", &got); got.Allowed != want {
			t.Errorf("SAFETY: Allowed = %t after a deletion, want %t", got.Allowed, want)
		}
	}
}
