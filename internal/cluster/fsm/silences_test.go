package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var maintenanceEnd = time.Date(2027, 1, 3, 4, 0, 0, 0, time.UTC)

func silenced(scope tenancy.Scope, service string, prune time.Time) SilenceSet {
	return SilenceSet{Silence: silence.Silence{Service: service, Scope: scope, Reason: "a move", By: "ops", Expires: maintenanceEnd}, Prune: prune}
}

func init() {
	generators[state.VersionSilences] = func(r *random) Command {
		if r.maybe() {
			return silenced(r.scope(), "api", maintenanceEnd.Add(time.Second))
		}
		return silenced(r.scope(), "db", maintenanceEnd)
	}
	extraSamples = append(extraSamples, func() ([]Command, []sample) {
		return nil, []sample{{state.VersionSilences, silenced(tenancy.Default, "db", maintenanceEnd), false}}
	})
}

func TestSilenceSet_Limit(t *testing.T) {
	m := newMachine()
	set := func(service string, prune time.Time) error {
		return m.apply(t, silenced(tenancy.Default, service, prune))[0]
	}
	for n := range silence.MaxSilences {
		if err := set(fmt.Sprint("api-", n), maintenanceEnd); err != nil {
			t.Fatal(err)
		}
	}
	if err := set("api-0", maintenanceEnd); err != nil {
		t.Errorf("replacing a silence at the limit: %v", err)
	}
	if err := set("db", maintenanceEnd); errs.KindOf(err) != errs.Invalid {
		t.Errorf("a silence above the limit: %v, want errs.Invalid", err)
	}

	err := set("db", maintenanceEnd.Add(time.Second))
	if left, _ := m.Read().Silences(nil, tenancy.Default); err != nil || len(left) != 1 {
		t.Errorf("after the others have expired: %v and %d silences, want one", err, len(left))
	}
}
