package proxyapi

import (
	"context"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Unreachable is an allowed or observed call that does not arrive, because of the configuration.
type Unreachable struct {
	Source, Destination configentry.Service // the calling and the called service
	Code                finding.Code        // as in the explanation of the call
	Reason              string              // why
	Name                string              `json:",omitempty"` // the host name and port that the source's tasks cannot serve
	Change              string              // what would let it arrive; for a missing address, also the source's other calls
}

// Unreachable explains the calls from a partition that an intention allows by name or that were observed, and returns those that do
// not arrive. hidden reports whether some were not checked, since the token lacks a permission that Explain needs.
func (a *API) Unreachable(ctx context.Context, caller acl.Caller, partition string) (all []Unreachable, hidden bool, err error) {
	caller.SkipCheck() // an empty list needs no permission
	list, err := a.ObservedCalls(ctx)
	if err != nil {
		return nil, false, err
	}
	s, err := a.newSurvey(caller, a.Proxies.Store.Read(), list)
	if err != nil {
		return nil, false, err
	}
	pairs, err := s.expectedPairs()
	if err != nil {
		return nil, false, err
	}
	failing := map[pair]verdict{}
	for p := range pairs {
		if p.source.Partition != partition {
			continue
		}
		v, err := s.judge(p)
		if err != nil {
			return nil, false, err
		}
		hidden = hidden || v.hidden
		if v.problem != nil {
			failing[p] = v
		}
	}

	all = []Unreachable{}
	remedies, err := s.remedies(failing)
	if err != nil {
		return nil, false, err
	}
	for _, p := range slices.SortedFunc(maps.Keys(failing), pair.compare) {
		v := failing[p]
		u := Unreachable{Source: p.source, Destination: p.destination, Code: v.problem.Code, Reason: v.problem.What, Change: remedies[p]}
		if v.missing != nil {
			u.Name = v.missing.hostPort()
		}
		all = append(all, u)
	}
	return all, hidden, nil
}

// unreachable handles GET /v1/connect/unreachable.
func (a *API) unreachable(r *httpserver.Request) (any, error) {
	all, hidden, err := a.Unreachable(r.Context(), r.Caller, r.Scope.Partition)
	index := max(1, a.Proxies.Store.Read().LastIndex(state.TableConfigEntries, state.TableObservedCalls))
	return r.Answer(all, operation.Meta{Index: index, KnownLeader: true, FilteredByACLs: hidden && !r.Caller.Anonymous()}, err)
}
