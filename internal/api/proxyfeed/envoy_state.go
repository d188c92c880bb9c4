package proxyfeed

import (
	"context"
	"encoding/json"
	"time"

	"github.com/lictor/lictor/internal/mesh/envoystate"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// AllStreams returns Streams of all servers. They are not complete if a server is too slow for ctx.
func (e *Proxies) AllStreams(ctx context.Context) (all []proxycfg.SyncStatus, complete bool) {
	all, err := e.Streams(ctx)
	if e.OtherStreams == nil {
		return all, err == nil
	}
	others := e.OtherStreams(ctx)
	return append(all, others...), err == nil && ctx.Err() == nil
}

// EnvoyState requests the state of a proxy's Envoy from its task. It returns nil if this server has no stream that allows it.
func (e *Proxies) EnvoyState(ctx context.Context, scope tenancy.Scope, node, id string) (state *envoystate.State) {
	for key := range e.feeds.Range {
		f := key.(*Feed)
		source := f.source.Load()
		if source == nil || f.acks == nil || f.acks.ReadEnvoy == nil ||
			source.registered.Scope != scope || source.registered.ID != id || !tenancy.SameName(f.node, node) {
			continue
		}
		if state = readEnvoy(ctx, f.acks); state.Error == "" { // after a reconnect, the previous stream may still be open
			break
		}
	}
	return state
}

func readEnvoy(ctx context.Context, acks *proxycfg.Acks) *envoystate.State {
	ctx, cancel := context.WithTimeout(ctx, envoystate.Timeout+time.Second)
	defer cancel()
	state := &envoystate.State{}
	text, err := acks.ReadEnvoy(ctx)
	if err == nil {
		err = json.Unmarshal(text, state)
	}
	if err != nil {
		return &envoystate.State{Error: "the task does not respond: " + err.Error()}
	}
	// The server knows more: Envoy keeps the errors of listeners only, and none once the server has left a resource out.
	if rejection := acks.Rejection(); rejection != "" {
		state.Rejected = []string{rejection}
	}
	return state
}
