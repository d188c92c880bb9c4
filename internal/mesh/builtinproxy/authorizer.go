package builtinproxy

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"sync"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// authorizer decides by the latest intentions which sources may connect to the service.
type authorizer struct {
	log     *slog.Logger
	changes chan struct{} // holds one value when open connections have to be checked again

	mu      sync.Mutex // guards the fields below
	service configentry.Service
	rules   proxycfg.Rules
	peers   map[string]string // trust domains of the other clusters that may call, by peer
}

func newAuthorizer(log *slog.Logger) *authorizer {
	return &authorizer{log: log, changes: make(chan struct{}, 1)}
}

// setRules replaces the rules for connections to service. If the rules changed, enforce checks the open connections.
func (a *authorizer) setRules(service configentry.Service, rules proxycfg.Rules, importers []proxycfg.Peer) {
	peers := map[string]string{}
	for i := range importers {
		peers[importers[i].Name] = importers[i].TrustDomain
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if service == a.service && reflect.DeepEqual(rules, a.rules) && maps.Equal(peers, a.peers) {
		return
	}
	a.service, a.rules, a.peers = service, rules, peers
	select {
	case a.changes <- struct{}{}:
	default:
	}
}

// destination returns the protected service.
func (a *authorizer) destination() configentry.Service {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.service
}

// authorize returns whether source may connect under the current intentions.
func (a *authorizer) authorize(source meshtls.Source) intention.Decision {
	a.mu.Lock()
	service, rules, peers := a.service, a.rules, a.peers
	a.mu.Unlock()
	from, all := configentry.Service{Name: source.Service, Scope: source.Scope}, rules.Intentions
	if source.Peer != "" {
		if peers[source.Peer] != source.TrustDomain {
			return intention.Decision{} // not exported any more, or another cluster has the name now
		}
		all = peerIntentions(all, source)
	}
	return intention.Evaluate(from, service, all, rules.DefaultAllow).InMode(rules.Audit)
}

// enforce closes connections from denied sources after each change of the intentions, until ctx ends.
func (a *authorizer) enforce(ctx context.Context, all *connections) {
	for {
		select {
		case <-a.changes:
		case <-ctx.Done():
			return
		}
		for source := range all.sources() {
			if d := a.authorize(source); !d.Allowed {
				n := all.closeFrom(source)
				a.log.Info("connections closed: intentions no longer allow their source", "source", source.URI(), "connections", n, "reason",
					d.Reason())
			}
		}
	}
}

// peerIntentions returns the intentions for clients in the cluster of s, as they would be there.
func peerIntentions(all []intention.Intention, s meshtls.Source) (out []intention.Intention) {
	for _, i := range all {
		if tenancy.SameName(i.SourcePeer, s.Peer) {
			i.SourcePeer, i.SourcePartition = "", s.Partition
			out = append(out, i)
		}
	}
	return out
}
