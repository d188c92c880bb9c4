package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// precheckAndApply applies an entry if its precheck succeeds.
func (m *machine) precheckAndApply(t *testing.T, s tenancy.Scope, text string) error {
	t.Helper()
	c := ConfigEntrySet{Entry: entry(s, text)}
	if err := m.Precheck(c); err != nil {
		return err
	}
	return m.apply(t, c)[0]
}

func TestConfigEntry_BreaksAChain(t *testing.T) {
	m := newMachine()
	east := tenancy.Scope{Partition: "east", Namespace: "default"}
	m.apply(t, PartitionSet{Partition: tenancy.Partition{Name: "east"}})
	for _, c := range []struct {
		scope tenancy.Scope
		text  string
		taken bool
	}{
		{east, `{"Kind":"service-resolver","Name":"api","Subsets":{"v1":{}}}`, true},
		{tenancy.Default, `{"Kind":"service-resolver","Name":"web","Redirect":{"Service":"API","Partition":"east","ServiceSubset":"v1"}}`, true},
		{east, `{"Kind":"service-resolver","Name":"Api","Subsets":{"v2":{}}}`, false},
		{east, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`, false},
		{tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`, false},
	} {
		if err := m.precheckAndApply(t, c.scope, c.text); (err == nil) != c.taken || err != nil && errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s: %v", c.text, err)
		}
	}
	if err := m.Precheck(ConfigEntryDelete{Kind: configentry.KindServiceResolver, Scope: east, Name: "API"}); errs.KindOf(err) != errs.Invalid {
		t.Errorf("what another service leads to is deleted: %v", err)
	}
}

// The two entries were stored before chains were validated, and each contains two errors.
func TestConfigEntry_RepairOfABrokenChain(t *testing.T) {
	m := newMachine()
	m.apply(t, ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100,"ServiceSubset":"v1"}]}`)})
	for _, text := range []string{
		`{"Kind":"proxy-defaults","Name":"global","Config":{"a":"b"}}`,
		`{"Kind":"service-defaults","Name":"web","Protocol":"http"}`,
		`{"Kind":"service-resolver","Name":"web","Subsets":{"v1":{}}}`,
	} {
		if err := m.precheckAndApply(t, tenancy.Default, text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
	if err := m.precheckAndApply(t, tenancy.Default, `{"Kind":"service-resolver","Name":"web"}`); errs.KindOf(err) != errs.Invalid {
		t.Errorf("broken again: %v", err)
	}
}

func TestConfigEntry_ManyServicesRouteToOne(t *testing.T) {
	tier.In(t, "ci:long")
	m := newMachine()
	for i := range 5000 {
		m.apply(t, ConfigEntrySet{Entry: entry(tenancy.Default, fmt.Sprintf(`{"Kind":"service-resolver","Name":"s%d","Failover":{"*":{"Service":"spare"}}}`, i))})
	}
	if err := m.precheckAndApply(t, tenancy.Default, `{"Kind":"service-resolver","Name":"spare","ConnectTimeout":"1s"}`); err != nil {
		t.Error(err)
	}
	if err := m.precheckAndApply(t, tenancy.Default, `{"Kind":"service-defaults","Name":"spare","Protocol":"http"}`); err == nil || !strings.Contains(err.Error(), "inconsistent protocols") {
		t.Error(err)
	}
}
