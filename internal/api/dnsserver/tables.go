package dnsserver

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Tables is the catalog in the memory of a server. Rows hidden from the token are left out and reported by hidden. Rows
// are read-only. ws receives the channels for changes of the result; an empty set means that changes are not reported.
// Answers reports whether responses for a token may still be used.
type Tables interface {
	Answers(ctx context.Context, token logging.Secret) bool
	// TooStale reports whether the last contact with the leader was longer ago than limit.
	TooStale(limit time.Duration) bool
	Health(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, service string, group catalog.GroupQuery, connect bool) (rows []catalog.ServiceHealth, hidden bool, err error)
	Node(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, name string) (n *catalog.Node, hidden bool, err error)
	NodesAt(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, address string) (list []*catalog.Node, hidden bool, err error)
	ServicesAt(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, address string) (list []configentry.Service, hidden bool, err error)
	Virtual(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, service string) (address string, known, hidden bool, err error)
}

// isStored reports whether the tables have the objects of a kind.
func (k kind) isStored() bool {
	return k == service || k == node || k == virtual || k == connect || k == reverse
}

// inTables reports whether w is looked up in the tables.
func (s *Server) inTables(w lookupKey) bool {
	return s.Tables != nil && s.config.Load().AllowStale && w.kind.isStored()
}

// readTables looks up w in the tables.
func (s *Server) readTables(ctx context.Context, w lookupKey) (out *lookupResult, err error) {
	out = &lookupResult{}
	ws, at := memdb.NewWatchSet(), w.objectScope()
	switch w.kind {
	case node:
		var n *catalog.Node
		if n, out.hidden, err = s.Tables.Node(ctx, ws, w.token, at, w.name); n != nil {
			out.instances = []instance{storedNode(n)}
		}
	case reverse:
		var list []*catalog.Node
		list, out.hidden, err = s.Tables.NodesAt(ctx, ws, w.token, at, w.name)
		for _, n := range list {
			out.instances = append(out.instances, storedNode(n))
		}
		if err == nil && len(list) == 0 {
			var services []configentry.Service
			services, out.hidden, err = s.Tables.ServicesAt(ctx, ws, w.token, at, w.name)
			for _, found := range services {
				out.instances = append(out.instances, instance{service: found})
			}
		}
	case virtual:
		var address string
		var known bool
		if address, known, out.hidden, err = s.Tables.Virtual(ctx, ws, w.token, at, w.name); known {
			out.instances = []instance{{virtual: address}}
		}
	default:
		var rows []catalog.ServiceHealth
		rows, out.hidden, err = s.Tables.Health(ctx, ws, w.token, at, w.name, w.group, w.kind == connect)
		out.instances = make([]instance, len(rows))
		for i := range rows {
			out.instances[i] = storedInstance(&rows[i])
		}
	}
	if errors.Is(err, acl.ErrNotFound) || errs.KindOf(err) == errs.Denied {
		return &lookupResult{denied: true}, nil
	}
	if errs.KindOf(err) == errs.Invalid { // an unknown sameness group, or one without DefaultForFailover
		return &lookupResult{}, nil
	}
	for changed := range ws {
		out.changed = append(out.changed, changed)
	}
	return out, err
}

func storedNode(n *catalog.Node) instance {
	return instance{
		node: n.Node, nodeAddress: n.Address, dc: n.Datacenter, partition: n.Importing().Partition, peer: n.Peer(), meta: n.Meta, status: api.HealthPassing,
		otherAddress: otherAddress(n.Address, n.TaggedAddresses, nodeTag),
	}
}

func storedInstance(row *catalog.ServiceHealth) instance {
	i := storedNode(row.Node)
	i.address, i.port, i.tags, i.weight = row.Service.Address, row.Service.Port, row.Service.Tags, row.Service.Weights.Passing
	i.ports, i.locality = row.Service.Ports, row.Location()
	if i.address != "" {
		i.otherAddress = otherAddress(i.address, row.Service.TaggedAddresses, func(at catalog.ServiceAddress) string { return at.Address })
	}
	for _, c := range row.Checks {
		switch c.Status {
		case catalog.Passing:
		case catalog.Warning:
			i.status, i.weight = api.HealthWarning, row.Service.Weights.Warning
		default:
			i.status = api.HealthCritical
			return i
		}
	}
	return i
}
