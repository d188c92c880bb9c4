package configapi

import (
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// DefaultDeny returns whether the services of a namespace, or of all namespaces, deny every call that no intention allows. It needs
// intention:read on some service of that namespace, or of the default one, and hides the gaps of the others.
func (e *Intentions) DefaultDeny(ctx context.Context, caller acl.Caller, s tenancy.Scope, r operation.Read) (
	*intention.DefaultDeny, operation.Meta, error,
) {
	var out *intention.DefaultDeny
	checked := s
	if s.Namespace == tenancy.Wildcard {
		checked = s.PartitionRoot()
	}
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := caller.Require(checked, acl.IntentionRead, tenancy.Wildcard); err != nil {
			return 0, err
		}
		entries, err := partitionIntentions(tx, ws, s.Partition)
		if err != nil {
			return 0, err
		}
		out = &intention.DefaultDeny{Holds: true, Gaps: []intention.Gap{}}
		g := gapSearch{out, caller, tx, ws, configentry.Service{Name: tenancy.Wildcard, Scope: s}, intention.All(entries...)}
		g.auditModes(entries)
		g.wildcards()
		if e.DefaultAllow() {
			g.unmatchedRequests()
			err = g.defaultAllow()
		}
		if err == nil {
			err = g.plaintext()
		}
		if err == nil {
			err = g.serviceConnect()
		}
		return tx.LastIndex(
			state.TableConfigEntries, state.TableNamespaces, state.TablePartitions, state.TableServiceNames, state.TableInstances,
		), err
	})
	return out, meta, err
}

// partitionIntentions returns the service-intentions of a partition, with the members of sameness groups as sources.
func partitionIntentions(tx *state.Tx, ws memdb.WatchSet, partition string) ([]*configentry.Entry, error) {
	entries, err := tx.ConfigEntries(ws, configentry.KindServiceIntentions, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	for i := 0; i < len(entries) && err == nil; i++ {
		entries[i], _, err = tx.WithGroupMembers(ws, entries[i], 0)
	}
	return entries, err
}

// gapSearch finds the gaps in the default deny of the services in to.
type gapSearch struct {
	*intention.DefaultDeny
	caller acl.Caller
	tx     *state.Tx
	ws     memdb.WatchSet
	to     configentry.Service // a wildcard
	rules  []intention.Intention
}

func (g *gapSearch) add(visible bool, gap intention.Gap) {
	if g.Holds = false; visible {
		g.Gaps = append(g.Gaps, gap)
	} else {
		g.Hidden = true
	}
}

func (g *gapSearch) mayRead(destination configentry.Service) bool {
	return g.caller.Allowed(destination.Scope, acl.IntentionRead, destination.Name)
}

func (g *gapSearch) auditModes(entries []*configentry.Entry) {
	for _, e := range entries {
		d := e.Destination()
		if e.ServiceIntentions.Mode != configentry.Audit {
			continue
		}
		if !g.to.Covers(d) {
			if d = g.to; !e.Destination().Covers(d) || slices.ContainsFunc(entries, func(own *configentry.Entry) bool {
				return own.Destination() == d && own.ServiceIntentions.Mode != ""
			}) {
				continue
			}
		}
		g.add(g.mayRead(d), intention.Gap{What: d.String() + " is in audit mode", Fix: intentionCommand("enforce", fullName(d))})
	}
}

func (g *gapSearch) wildcards() {
	for _, i := range intention.WildcardGrants(g.rules, g.to) {
		from, to := i.Source(), i.Destination()
		switch {
		case from.Name == tenancy.Wildcard && to.Name == tenancy.Wildcard:
			g.add(g.mayRead(to), intention.Gap{
				What: "the intention " + i.Origin().Label(from.String()) + " => " + to.String() + " allows callers that no intention names",
				Fix:  intentionCommand("delete", sourceArgument(i.Origin(), from), fullName(to)),
			})
		case g.mayRead(to):
			g.Wildcards = append(g.Wildcards, i)
		}
	}
}

func (g *gapSearch) unmatchedRequests() {
	for _, i := range g.rules {
		if to := i.Destination(); i.LeavesRequestsToDefault() && (g.to.Covers(to) || to.Covers(g.to)) {
			g.add(g.mayRead(to), intention.Gap{What: "the default is allow, also for the requests that no permission of " + i.Summary() +
				` matches: end its Permissions with { Action = "deny", HTTP = { PathPrefix = "/" } }`})
		}
	}
}

// defaultAllow adds a gap for each partition and each peer with callers that no intention matches. A wildcard source covers only
// one of them. Proxies accept the certificates of all partitions, and those of a peer if a service is exported to it.
func (g *gapSearch) defaultAllow() error {
	partitions, err := g.tx.Partitions(g.ws)
	if err != nil {
		return err
	}
	add := func(from, to configentry.Service, callers string, visible bool) {
		from.Name, from.Namespace = tenancy.Wildcard, tenancy.Wildcard
		gap := intention.Gap{
			What: "the default is allow, and no intention denies all other callers " + callers,
			Fix:  intentionCommand("create", "-deny", sourceArgument(intention.Origin{Peer: from.Peer}, from), fullName(g.to)),
		}
		if intention.LeavesToDefault(g.rules, from, to) && !slices.Contains(g.Gaps, gap) {
			g.add(visible, gap)
		}
	}
	add(configentry.Service{Scope: g.to.Scope}, g.to, "of all namespaces", true)
	for _, p := range partitions {
		if p.Name != g.to.Partition {
			add(configentry.Service{Scope: tenancy.Scope{Partition: p.Name}}, g.to, "of the partition "+p.Name,
				g.caller.Allowed(tenancy.Default, acl.OperatorRead, ""))
		}
	}
	exports, _, err := g.tx.Exports(g.ws, g.to.Partition)
	for _, x := range exports {
		for _, c := range x.Consumers {
			if c.Peer != "" && g.to.Covers(x.Service) {
				add(configentry.Service{Peer: c.Peer}, x.Service, "of the peer "+c.Peer, g.mayRead(x.Service))
			}
		}
	}
	return err
}

// plaintext adds a gap for each entry that lets proxies accept connections without a certificate.
func (g *gapSearch) plaintext() error {
	for _, kind := range []configentry.Kind{configentry.KindProxyDefaults, configentry.KindServiceDefaults} {
		entries, err := g.tx.ConfigEntries(g.ws, kind, g.to.Scope)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.AllowsPlaintext() {
				g.add(Reads(g.caller, e), intention.Gap{
					What: string(kind) + " " + e.Destination().String() + ` has MutualTLSMode = "permissive": plaintext calls bypass intentions`,
				})
			}
		}
	}
	return nil
}

// serviceConnect adds a gap for each service that relies on outside = "closed" while Service Connect keeps it open.
func (g *gapSearch) serviceConnect() error {
	instances, err := g.tx.Instances(g.ws, g.to.Scope)
	for _, i := range instances {
		if i.Proxy.Config[proxycfg.OutsideKey] != proxycfg.OutsideServiceConnect {
			continue
		}
		service := configentry.Service{Name: tenancy.Fold(i.Proxy.DestinationServiceName), Scope: i.Scope}
		gap := intention.Gap{
			What: service.String() + ` has outside = "closed", but Service Connect forwards calls to it past intentions: ` +
				"beside Service Connect only security groups close the port, and callers outside the mesh may need both",
		}
		if !slices.Contains(g.Gaps, gap) {
			g.add(g.mayRead(service), gap)
		}
	}
	return err
}

func intentionCommand(args ...string) string {
	return shellquote.Command(append([]string{"consul", "intention"}, args...)...)
}

// fullName returns a service as an argument that means the same whatever -namespace and -partition are.
func fullName(s configentry.Service) string { return s.Partition + "/" + s.Namespace + "/" + s.Name }

func sourceArgument(origin intention.Origin, s configentry.Service) string {
	if origin != (intention.Origin{}) {
		return origin.Join(s.Namespace + "/" + s.Name)
	}
	return fullName(s)
}

// intentionDefaultDeny handles GET /v1/connect/intentions/default-deny.
func (a *API) intentionDefaultDeny(r *httpserver.Request) (any, error) {
	return r.Answer(a.Intentions.DefaultDeny(r.Context(), r.Caller, r.Scope, r.Read))
}
