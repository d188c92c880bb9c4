package leader

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func entryOf(t *testing.T, text string) configentry.Entry {
	t.Helper()
	e, err := configentry.DecodeJSON([]byte(text))
	if err == nil {
		e.Scope = tenancy.Default
		err = e.Normalize()
	}
	if err != nil {
		t.Fatal(err)
	}
	return *e
}

// The leader creates missing config entries in a valid order and keeps existing ones. Invalid entries do not stop it.
func TestConfiguredEntries_Missing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.ACLs = false
		s.Entries = NewEntries([]configentry.Entry{
			entryOf(t, `{"Kind":"service-defaults","Name":"web","MutualTLSMode":"permissive"}`),
			entryOf(t, `{"Kind":"service-defaults","Name":"kept","Protocol":"http"}`),
			entryOf(t, `{"Kind":"service-defaults","Name":"unchecked","EnvoyExtensions":[{"Name":"builtin/ext-authz"}]}`),
			entryOf(t, `{"Kind":"mesh","AllowEnablingPermissiveMutualTLS":true}`),
			{Kind: configentry.KindServiceDefaults, Name: "lost", Scope: tenancy.Scope{Partition: "default", Namespace: "nowhere"}},
		})
		if _, err := s.raft.Propose(t.Context(), fsm.ConfigEntrySet{Entry: entryOf(t, `{"Kind":"service-defaults","Name":"kept","Protocol":"grpc"}`)}); err != nil {
			t.Fatal(err)
		}
		s.run()
		s.raft.leads <- true // starts another term
		synctest.Wait()
		defer s.stop()
		all, err := s.state.Read().ConfigEntries(nil, configentry.KindServiceDefaults, tenancy.Default)
		if err != nil || len(all) != 2 || all[0].ServiceDefaults.Protocol != "grpc" || all[1].Name != "web" {
			t.Errorf("got %+v, %v", all, err)
		}
		if text := s.take(); !strings.Contains(text, "failed to create a bootstrap config entry") || !strings.Contains(text, "name=lost") {
			t.Errorf("logged %s", text)
		}
	})
}

// After a reload the leader creates config entries that are new in the configuration and missing in the cluster.
func TestConfiguredEntries_Reload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.ACLs = false
		s.Entries = NewEntries(nil)
		s.run()
		synctest.Wait()
		defer s.stop()
		s.Entries.Set([]configentry.Entry{entryOf(t, `{"Kind":"service-defaults","Name":"web","Protocol":"http"}`)})
		synctest.Wait()
		all, err := s.state.Read().ConfigEntries(nil, configentry.KindServiceDefaults, tenancy.Default)
		if err != nil || len(all) != 1 || all[0].Name != "web" {
			t.Errorf("got %+v, %v", all, err)
		}
	})
}

func TestConfiguredEntries_DeletedBeforeAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.ACLs = false
		configured := func() []configentry.Entry {
			return []configentry.Entry{entryOf(t, `{"Kind":"service-defaults","Name":"web","Protocol":"http"}`)}
		}
		s.Entries = NewEntries(configured())
		s.run()
		synctest.Wait()
		defer s.stop()
		if _, err := s.raft.Propose(t.Context(), fsm.ConfigEntryDelete{Kind: configentry.KindServiceDefaults, Scope: tenancy.Default, Name: "web"}); err != nil {
			t.Fatal(err)
		}
		s.Entries.Set(configured())
		synctest.Wait()
		if all, err := s.state.Read().ConfigEntries(nil, configentry.KindServiceDefaults, tenancy.Default); err != nil || len(all) != 0 {
			t.Errorf("a reload without a change has created %+v, %v", all, err)
		}
	})
}
