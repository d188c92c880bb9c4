package queryapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Execution has the parameters of an execution of a query.
type Execution struct {
	Name       string // name or ID
	Datacenter string // datacenter of the query
	Agent      string // node of the agent that received the request
	Caller     string // IP address of the client
	Near       string // wins over the query's own
	Limit      int    // 0 is none
	Connect    bool   // return mesh endpoints, whatever the query's own Connect is
	operation.Read
}

// Found is the result of a query.
type Found struct {
	Service    string
	Namespace  string `json:",omitempty"` // unless default, as the next
	Partition  string `json:",omitempty"`
	Nodes      []catalog.ServiceHealth
	DNS        state.QueryDNS
	Datacenter string
	PeerName   string `json:",omitempty"` // of the peer that exports the instances
	Failovers  int    // how many places were looked at after the first
}

// Execute returns the healthy instances for a query: those near the client first, and others in random order. They are
// filtered by the permissions of the query's token, or of the caller if the query has none.
func (a *API) Execute(ctx context.Context, caller acl.Caller, x Execution) (*Found, operation.Meta, error) {
	var q *state.Query
	x.MinIndex = 0 // random results have no index to wait for
	meta, err := a.Block(ctx, caller, x.Read, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (index uint64, err error) {
		q, err = find(tx, x.Name)
		return tx.LastIndex(state.TableQueries), err
	})
	if err != nil || q == nil {
		caller.SkipCheck() // without a service there is no permission to check
		if err == nil {
			err = errNotFound
		}
		return nil, meta, err
	}
	if q.Token != "" {
		permissionChecked := caller.PermissionChecked
		if caller, err = a.Resolver.Resolve(ctx, q.Token); err != nil {
			return nil, meta, err
		}
		caller.PermissionChecked = permissionChecked
	}
	s := q.Service
	s.Near, s.Connect = cmp.Or(x.Near, s.Near), s.Connect || x.Connect
	all, err := places(a.Store.Latest(), &s, x.Datacenter)
	if err != nil {
		return nil, meta, err
	}
	from, err := a.localityOf(&x, s.Near, all[0].Importing().Partition)
	if err != nil {
		return nil, meta, err
	}
	out := &Found{Service: s.Service, DNS: q.DNS, Datacenter: x.Datacenter}
	for i, at := range all {
		out.Failovers = i
		out.Namespace, out.Partition = tenancy.OmitDefault(at.Namespace), tenancy.OmitDefault(at.Importing().Partition)
		out.PeerName = at.Peer()
		if out.Nodes, meta, err = a.instances(ctx, caller, &s, at, from, x); err != nil || len(out.Nodes) > 0 {
			break
		}
	}
	if x.Limit > 0 && len(out.Nodes) > x.Limit {
		out.Nodes = out.Nodes[:x.Limit]
	}
	if q.Token != "" { // anybody can execute the query
		for i := range out.Nodes {
			out.Nodes[i].Checks = operation.RedactedChecks(out.Nodes[i].Checks)
		}
	}
	return out, meta, err
}

// localityOf returns the locality near which instances come first: that of the client in a partition, or else of the agent
// that received the request. It is empty for a query near a named node.
func (a *API) localityOf(x *Execution, near, partition string) (catalog.Location, error) {
	tx := a.Store.Latest()
	if near == nearCaller || near == "" {
		at, err := tx.LocalityOf(partition, x.Caller)
		if err != nil || near != "" || at != (catalog.Location{}) {
			return at, err
		}
	}
	if near != nearAgent && near != "" {
		return catalog.Location{}, nil
	}
	for _, p := range []string{partition, tenancy.DefaultName} { // servers are in the default partition
		agent, err := tx.Node(nil, p, x.Agent)
		if err != nil {
			return catalog.Location{}, err
		}
		if agent != nil && agent.Locality != nil {
			return catalog.Locate(agent.Locality, nil), nil
		}
	}
	return catalog.Location{}, nil
}

// instances returns the matching instances in a namespace.
func (a *API) instances(
	ctx context.Context, caller acl.Caller, s *state.QueryService, at tenancy.Scope, from catalog.Location, x Execution,
) ([]catalog.ServiceHealth, operation.Meta, error) {
	want := catalog.InstanceQuery{Scope: at, Service: s.Service, Connect: s.Connect, Near: s.Near, From: from}
	switch want.Near {
	case nearAgent:
		want.Near, want.AtAgent = x.Agent, true
	case nearCaller:
		want.Near = ""
		here, err := a.Store.Latest().NodesByAddress(nil, at.Partition, x.Caller)
		if err != nil {
			return nil, operation.Meta{}, err
		}
		if len(here) > 0 {
			want.Near = here[0].Node
		}
	}
	rows, meta, err := a.Catalog.Instances(ctx, caller, want, x.Read)
	rows = slices.DeleteFunc(rows, func(row catalog.ServiceHealth) bool { return !healthy(s, row.Checks) || !matches(s, row) })
	return rows, meta, err
}

func healthy(s *state.QueryService, checks []*catalog.Check) bool {
	return !slices.ContainsFunc(checks, func(c *catalog.Check) bool {
		return !slices.Contains(s.IgnoreCheckIDs, c.CheckID) && (c.Status == catalog.Critical || s.OnlyPassing && c.Status != catalog.Passing)
	})
}

// matches reports whether an instance has the required tags and metadata.
func matches(s *state.QueryService, row catalog.ServiceHealth) bool {
	for _, tag := range s.Tags {
		tag, without := strings.CutPrefix(tag, "!")
		if slices.ContainsFunc(row.Service.Tags, func(own string) bool { return strings.EqualFold(own, tag) }) == without {
			return false
		}
	}
	return has(row.Node.Meta, s.NodeMeta) && has(row.Service.Meta, s.ServiceMeta)
}

func has(meta, want map[string]string) bool {
	for key, value := range want {
		if got, ok := meta[key]; !ok || got != value {
			return false
		}
	}
	return true
}
