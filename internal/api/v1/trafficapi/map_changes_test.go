package trafficapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestServiceMap_MajorChanges(t *testing.T) {
	type task struct{ node, service, status string }
	for _, tc := range []struct {
		name      string
		change    task
		wantEarly bool
	}{
		{name: "a task starts", change: task{"n3", "web", catalog.Critical}},
		{name: "one of two tasks fails", change: task{"n1", "web", catalog.Critical}},
		{name: "the last task fails", change: task{"n1", "db", catalog.Critical}, wantEarly: true},
		{name: "the last task has a warning", change: task{"n1", "db", catalog.Warning}, wantEarly: true},
		{name: "a service is new", change: task{"n1", "mail", catalog.Passing}, wantEarly: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := apitest.NewWorld(t)
			register := func(task task) {
				r := registered(task.node, task.service)
				r.Checks = []catalog.Check{{CheckID: task.service, ServiceID: task.service, Status: task.status, Scope: tenancy.Default}}
				w.Propose(r)
			}
			register(task{"n1", "web", catalog.Passing})
			register(task{"n2", "web", catalog.Passing})
			register(task{"n1", "db", catalog.Passing})
			e := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "allow"}}
			read := func(after uint64) uint64 {
				req := trafficapi.MapRead{Scope: tenancy.Default, Major: true, Read: operation.Read{MinIndex: after, MaxWait: time.Minute}}
				_, meta, err := e.Map(t.Context(), w.Root, heard(), req)
				if err != nil {
					t.Error(err)
				}
				return meta.Index
			}

			before := read(0)
			next := make(chan uint64, 1)
			go func() { next <- read(before) }()
			synctest.Wait()
			register(tc.change)
			synctest.Sleep(time.Second)
			early := len(next) > 0
			if index := <-next; early != tc.wantEarly || index <= before {
				t.Errorf("%s: Map() returns early: %v, with index %d, want %v and one above %d", tc.name, early, index, tc.wantEarly, before)
			}
		})
	}
}
