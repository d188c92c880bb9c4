package fsm

import (
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	okta      = `{"Kind":"jwt-provider","Name":"okta","JSONWebKeySet":{"Remote":{"URI":"https://okta.example/keys"}}}`
	needsOkta = `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"}],"JWT":{"Providers":[{"Name":"Okta"}]}}`
)

func TestJWTProvider_DeleteWhileInUse(t *testing.T) {
	m := newMachine()
	east := tenancy.Scope{Partition: "east", Namespace: "default"}
	m.apply(t, PartitionSet{Partition: tenancy.Partition{Name: "east"}})
	requires := configentry.Source{Name: "web", Type: configentry.SourceConsul, Permissions: []configentry.Permission{
		{Action: configentry.Allow, JWT: &configentry.JWTRequirement{Providers: []configentry.RequiredJWT{{Name: "okta"}}}}}}
	single := IntentionSet{Destination: configentry.Service{Name: "db", Scope: tenancy.Default}, Source: requires}
	if errs.KindOf(m.precheckAndApply(t, tenancy.Default, needsOkta)) != errs.Invalid || errs.KindOf(m.Precheck(single)) != errs.Invalid {
		t.Error("intentions name a provider that does not exist")
	}
	for _, text := range []string{okta, needsOkta} {
		if err := m.precheckAndApply(t, tenancy.Default, text); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Precheck(single); err != nil {
		t.Error(err)
	}
	if errs.KindOf(m.precheckAndApply(t, east, needsOkta)) != errs.Invalid {
		t.Error("the provider of another partition counts")
	}
	gone := ConfigEntryDelete{Kind: configentry.KindJWTProvider, Scope: tenancy.Default, Name: "OKTA"}
	if err := m.Precheck(gone); errs.KindOf(err) != errs.Invalid {
		t.Errorf("a provider goes that intentions name: %v", err)
	}
	m.apply(t, ConfigEntryDelete{Kind: configentry.KindServiceIntentions, Scope: tenancy.Default, Name: "api"})
	if err := m.Precheck(gone); err != nil {
		t.Error(err)
	}
}
