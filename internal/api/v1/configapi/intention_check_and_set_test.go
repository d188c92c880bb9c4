package configapi_test

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A change without an index that arrives while one with an index is stored comes after it, and is not replaced by it.
func TestIntention_ChangeDuringCheckAndSet(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	web := configentry.Service{Scope: tenancy.Default, Name: "web"}
	source := func(action configentry.Action) configentry.Source {
		return configentry.Source{Name: "api", Action: action}
	}
	w.Put(web, source("allow"))
	stored := make(chan struct{})
	w.Raft.Before = func(fsm.Command) {
		w.Raft.Before = nil
		go func() {
			defer close(stored)
			w.Put(web, source("deny"))
		}()
		select {
		case <-stored:
		case <-time.After(100 * time.Millisecond): // it waits for the change under way
		}
	}
	index := w.Raft.Index
	with := source("allow")
	with.Description = "with an index"
	if err := w.Intentions.Put(apitest.Ctx, w.Root, web, with, &index); err != nil {
		t.Fatal(err)
	}
	<-stored
	all, err := configapi.IntentionsTo(w.State.Read(), web)
	if err != nil || len(all) != 1 || all[0].Action != "deny" {
		t.Errorf("stored %+v, %v", all, err)
	}
}
