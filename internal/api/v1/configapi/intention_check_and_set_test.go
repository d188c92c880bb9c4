package configapi_test

import (
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A change without an index that arrives while one with an index is stored is not replaced by it.
func TestIntention_ChangeDuringCheckAndSet(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	web := configentry.Service{Scope: tenancy.Default, Name: "web"}
	source := func(action configentry.Action) configentry.Source {
		return configentry.Source{Name: "api", Action: action}
	}
	w.Put(web, source("allow"))
	w.Raft.Before = func(fsm.Command) {
		w.Raft.Before = nil
		w.Put(web, source("deny"))
	}
	index := w.Raft.Index
	with := source("allow")
	with.Description = "with an index"
	if err := w.Intentions.Put(apitest.Ctx, w.Root, web, with, &index); errs.KindOf(err) != errs.Conflict {
		t.Errorf("the later write: %v, want a conflict", err)
	}
	all, err := configapi.IntentionsTo(w.State.Read(), web)
	if err != nil || len(all) != 1 || all[0].Action != "deny" {
		t.Errorf("stored %+v, %v", all, err)
	}
}
