package kvapi

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/kv"
)

// A follower that took a write for a read would retry it for seconds instead of forwarding it.
func TestReadsOnly_AgreesWithOperations(t *testing.T) {
	for _, verb := range []kv.Verb{
		kv.Get, kv.GetOrEmpty, kv.GetTree, kv.CheckIndex, kv.CheckSession, kv.CheckNotExists,
		kv.Set, kv.CAS, kv.Lock, kv.Unlock, kv.Delete, kv.DeleteCAS, kv.DeleteTree, "", "GET",
	} {
		for kind, op := range map[string]fsm.TxnOp{
			"KV": {KV: &fsm.KVOp{Verb: verb}}, "Node": {Node: &fsm.NodeOp{Verb: verb}}, "Service": {Service: &fsm.ServiceOp{Verb: verb}},
			"Check": {Check: &fsm.CheckOp{Verb: verb}}, "Session": {Session: &fsm.SessionDestroy{}},
		} {
			body := fmt.Sprintf(`[{"KV":{"Verb":"get"}},{%q:{"Verb":%q}}]`, kind, verb)
			if got := readsOnly([]byte(body)); got != op.Reads() {
				t.Errorf("readsOnly(%s) = %v, want %v", body, got, op.Reads())
			}
		}
	}
}
