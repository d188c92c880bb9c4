package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	const ended = "5e551000-0000-4000-8000-000000000004"
	extraSamples = append(extraSamples, func() ([]Command, []sample) {
		return []Command{
			SessionCreate{Session: session(ended)},
			KVOp{Verb: kv.Lock, Pair: held("locks/delayed", ended)},
			SessionDestroy{Scope: tenancy.Default, ID: ended},
		}, []sample{{131, LockDelaysEnd{Delays: []LockDelay{{Scope: tenancy.Default, Key: "locks/delayed", Index: 51}}}, false}}
	})
	generators[131] = func(r *random) Command {
		d := one[kv.LockDelay](r, state.TableLockDelays)
		if d == nil {
			return LockDelaysEnd{}
		}
		return LockDelaysEnd{Delays: []LockDelay{{d.Scope, d.Key, d.ModifyIndex}}}
	}
}
