package fsm

import (
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The log of an earlier release has to give the state that it gave there.
func TestIntentionDelete_KeepJWT(t *testing.T) {
	db := configentry.Service{Name: "db", Scope: tenancy.Default}
	source := configentry.Source{Name: "web", Partition: "default", Namespace: "default", Action: configentry.Allow}
	entry := (*configentry.Entry)(nil).WithSource(db, source, nil)
	entry.ServiceIntentions.JWT = &configentry.JWTRequirement{Providers: []configentry.RequiredJWT{{Name: "idp"}}}
	for _, keep := range []bool{false, true} {
		tx := state.New().Write(1)
		if err := tx.PutConfigEntry(*entry); err != nil {
			t.Fatal(err)
		}
		if err := (IntentionDelete{Destination: db, Source: source.Service(), KeepJWT: keep}).Apply(tx); err != nil {
			t.Fatal(err)
		}
		left, _, err := tx.ConfigEntry(nil, entry.Kind, db.Scope, db.Name)
		if err != nil || (left != nil) != keep {
			t.Fatalf("with KeepJWT = %t the entry is %+v, %v", keep, left, err)
		}
	}
}
