package fsm

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var maintenanceEnd = time.Date(2027, 1, 3, 4, 0, 0, 0, time.UTC)

func silenced(scope tenancy.Scope, service string, prune time.Time) SilenceSet {
	s := silence.Silence{Service: service, Scope: scope, Reason: "a move", By: "ops", Expires: maintenanceEnd}
	return SilenceSet{Silence: s, Prune: prune}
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

// A zero that is set overrides the entry for all services.
func TestServiceAlarm_InASnapshot(t *testing.T) {
	m := newMachine()
	alarm := entry(tenancy.Default, `{"Kind": "service-alarm", "Name": "api", "SlowAfter": "0s", "FailedPercent": 0}`)
	if err := m.apply(t, ConfigEntrySet{Entry: alarm})[0]; err != nil {
		t.Fatal(err)
	}
	restored := newMachine()
	if err := restored.Restore(io.NopCloser(m.snapshot(t))); err != nil {
		t.Fatal(err)
	}
	got, _, err := restored.Read().ConfigEntry(nil, alarm.Kind, alarm.Scope, alarm.Name)
	if err != nil || got == nil || got.Hash() != alarm.Hash() {
		t.Errorf("the restored entry is %+v, %v, want %+v", got, err, alarm)
	}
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
