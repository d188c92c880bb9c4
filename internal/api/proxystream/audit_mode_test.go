package proxystream

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// 0.7.0 requires this: its built-in proxy and client agent admit every caller if Audit is set.
func TestEncoder_ExactDenialForOldClients(t *testing.T) {
	deny := func(source string) intention.Intention {
		return intention.Intention{
			SourceNS: "default", SourceName: source, DestinationNS: "default", DestinationName: "api", Action: configentry.Deny,
		}
	}
	rules := proxycfg.Rules{Audit: true, Intentions: []intention.Intention{deny("web"), deny("*")}}
	sent := &proxycfg.Snapshot{Rules: rules, Linked: []proxycfg.LinkedService{{Rules: rules}}}
	for _, differences := range []bool{false, true} {
		text, err := json.Marshal(new(Encoders).Open(differences).Encode(sent))
		if err != nil {
			t.Fatal(err)
		}
		type oldRules struct {
			Intentions          []intention.Intention
			DefaultAllow, Audit bool
		}
		var old struct {
			oldRules
			Linked []oldRules
		}
		var update proxycfg.Update
		for _, client := range []any{&old, &update} {
			if err := json.Unmarshal(text, client); err != nil {
				t.Fatal(err)
			}
		}

		service := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
		for _, r := range append(old.Linked, old.oldRules) {
			for source, want := range map[string]bool{"web": false, "job": true} {
				if got := r.Audit || intention.Evaluate(service(source), service("api"), r.Intentions, r.DefaultAllow).Allowed; got != want {
					t.Errorf("SAFETY: a proxy of 0.7.0 admits %s: %v, want %v", source, got, want)
				}
			}
		}
		got, err := update.Apply(nil)
		if err != nil || !reflect.DeepEqual(got.Rules, rules) || !reflect.DeepEqual(got.Linked[0].Rules, rules) {
			t.Errorf("Apply() = %+v, %v; want the rules %+v", got, err, rules)
		}
	}
	if !reflect.DeepEqual(sent.Rules, rules) || !reflect.DeepEqual(sent.Linked[0].Rules, rules) {
		t.Errorf("Encode() has changed the snapshot to %+v", sent)
	}
}
