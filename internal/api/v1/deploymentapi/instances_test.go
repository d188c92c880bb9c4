package deploymentapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var webService = configentry.Service{Name: "web", Scope: tenancy.Default}

// loginOf returns a caller that may register any service, and whose login has proved a task unless that is "".
func (w *world) loginOf(task string) acl.Caller {
	caller := w.Root
	caller.Token = &acl.Token{ProvenTask: task}
	return caller
}

// claim returns a sidecar with the metadata of a task of the ECS service api. Its ID is its port.
func claim(service configentry.Service, port int, task string) *catalog.Service {
	s := sidecar(service)
	s.ID, s.Port, s.Address = fmt.Sprint(port), port, "127.0.0.1"
	s.Meta = map[string]string{
		"task-id": task, "task-arn": strings.Replace(prod, "cluster/", "task/", 1) + "/" + task,
		"task-family": "api", "task-revision": "2", deployment.MetaECSService: "api", deployment.MetaRollback: "true",
	}
	return &s
}

func (w *world) registerAs(caller acl.Caller, s *catalog.Service) {
	w.T.Helper()
	r := catalogapi.Registration{Scope: s.Scope, Node: catalog.Node{Node: prod}, Service: s, SkipNodeUpdate: true}
	if err := w.Catalog.Register(apitest.Ctx, caller, r); err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) registerInTxn(caller acl.Caller, s *catalog.Service) {
	w.T.Helper()
	op := fsm.TxnOp{Service: &fsm.ServiceOp{Verb: "set", Service: catalog.Instance{Node: prod, Service: *s}}}
	if err := w.Catalog.Prepare(&operation.CheckedState{Tx: w.State.Read()}, caller, &op); err != nil {
		w.T.Fatal(err)
	}
	w.Propose(fsm.Txn{Ops: []fsm.TxnOp{op}})
}

func TestInstances_ClaimOfAnotherService(t *testing.T) {
	for _, tc := range []struct {
		name      string
		apiLogsIn bool
		webLogin  string // the task that it has proved
		claimed   string
		inTxn     bool
	}{
		{name: "both log in", apiLogsIn: true, webLogin: "9", claimed: "3"},
		{name: "api has a static token", webLogin: "9", claimed: "3"},
		{name: "web has a static token", apiLogsIn: true, claimed: "3"},
		{name: "a task that has deregistered", apiLogsIn: true, claimed: "4"},
		{name: "in a transaction", webLogin: "9", claimed: "3", inTxn: true},
		{name: "only the ECS service and the revision", apiLogsIn: true, webLogin: "9", claimed: "9"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t)
			if tc.apiLogsIn { // only the new task, as after an upgrade
				w.registerAs(w.loginOf("3"), claim(apiService, 3, "3"))
			}
			register := w.registerAs
			if tc.inTxn {
				register = w.registerInTxn
			}
			register(w.loginOf(tc.webLogin), claim(webService, 9, tc.claimed))
			w.Restore()

			seen := shifting(10)
			seen.Revisions[0].Tasks = []string{"3", "4"}
			w.report(seen)
			w.pass(time.Minute, w.calling(failing))
			v := w.view()
			if !slices.Equal(v.Services, []configentry.Service{apiService}) || v.Verdict.Result != deployment.Worse || v.Traffic[0].Healthy != 1 {
				t.Errorf("SAFETY: the deployment is %+v, want the verdict worse on one task of api", v)
			}
		})
	}
}

func TestInstances_ClaimInTheSameService(t *testing.T) {
	w := newWorld(t)
	w.registerAs(w.loginOf("9"), claim(apiService, 9, "1"))
	w.report(shifting(20))
	w.stop("1")
	if got := w.view().Traffic; got[0].Healthy != 1 || got[1].Healthy != 1 {
		t.Errorf("the view has %+v, want one healthy task in each revision", got)
	}
	w.wantShares("beside an instance without a part", "0 standby, 40, 10, 50")
}

func TestInstances_RenamedService(t *testing.T) {
	for _, logsIn := range []bool{false, true} {
		w := newWorld(t)
		for port, service := range map[int]configentry.Service{1: apiService, 3: webService} {
			task, caller := fmt.Sprint(port), w.Root
			if logsIn {
				caller = w.loginOf(task)
			}
			w.registerAs(caller, claim(service, port, task))
		}
		w.report(shifting(10))
		if got := w.view().Services; len(got) != 2 {
			t.Errorf("with logins %t: the services are %v, want both", logsIn, got)
		}
	}
}
