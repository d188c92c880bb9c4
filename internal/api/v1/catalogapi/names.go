package catalogapi

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServiceVirtualIP has the virtual IP of a mesh service.
type ServiceVirtualIP struct {
	Service string // name of the service
	Address string `json:",omitempty"` // "" if the service has no virtual IP
}

// VirtualIP returns the virtual IP of a service, nil for an unknown service.
func (e *Catalog) VirtualIP(ctx context.Context, caller acl.Caller, f Find) (*ServiceVirtualIP, operation.Meta, error) {
	var out *ServiceVirtualIP
	meta, err := e.query(ctx, caller, &f, ServiceVirtualIP{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		out = nil
		imported, err := v.imported()
		if err != nil {
			return 0, err
		}
		if !imported && !v.readsService(v.Scope, v.Name) {
			return v.watchExports(ws, v.unknownIndex())
		}
		ip, err := v.tx.VirtualIP(ws, v.Scope, v.Name)
		if err != nil {
			return 0, err
		}
		if ip != nil {
			out = &ServiceVirtualIP{Service: ip.Name, Address: ip.Address}
			return v.watchExports(ws, ip.ModifyIndex)
		}
		index, err := v.tx.WatchService(ws, v.Scope, v.Name)
		if err != nil {
			return 0, err
		}
		name, err := v.tx.ServiceName(v.Scope, v.Name)
		if err != nil {
			return 0, err
		}
		if name != nil {
			out = &ServiceVirtualIP{Service: name.Name}
		}
		return v.watchExports(ws, max(index, v.tx.LastIndex(state.TableVirtualIPs)))
	})
	return out, meta, err
}

// serviceVirtualIP handles GET /v1/internal/service-virtual-ip/:service.
func (a *API) serviceVirtualIP(r *httpserver.Request) (any, error) {
	f, err := a.find(r, "service")
	if err != nil {
		return nil, err
	}
	found, meta, err := a.Catalog.VirtualIP(r.Context(), r.Caller, f)
	return httpserver.CatalogAnswer(r, found, meta, err)
}

// Names answers DNS queries from the state of this server. It implements dnsserver.Tables.
type Names struct {
	*Catalog
	MaxStale time.Duration // how old the tables may be
}

// read is how ws hears of changes, unless the caller's rights may change without a change of the tables.
func (n *Names) read(caller acl.Caller, ws memdb.WatchSet) operation.Read {
	if caller.Token == nil && n.Resolver.Enabled {
		ws = nil
	}
	return operation.Read{Stale: true, MaxStale: n.MaxStale, Watch: ws}
}

// Answers reports whether this server's state is current enough to answer queries with a token.
func (n *Names) Answers(ctx context.Context, token logging.Secret) bool {
	_, err := n.Resolver.Resolve(ctx, token)
	return err == nil && !n.TooStale(n.MaxStale)
}

// Health returns the instances of a service, or with connect the mesh endpoints, or those in a member of a sameness group.
func (n *Names) Health(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, service string, group catalog.GroupQuery, connect bool) ([]catalog.ServiceHealth, bool, error) {
	caller, err := n.Resolver.Resolve(ctx, token)
	if err != nil {
		return nil, false, err
	}
	f := Find{Scope: at, Name: service, SamenessGroup: group.Name, DefaultGroup: group.Name != "", Passing: group.Passing, Connect: connect, Read: n.read(caller, ws)}
	if group.Tag != "" {
		f.Tags = []string{group.Tag}
	}
	answer, meta, err := n.ServiceHealth(ctx, caller, f)
	if err != nil {
		return nil, false, err
	}
	return answer.Rows, meta.FilteredByACLs, nil
}

// Node returns a node, nil if there is none.
func (n *Names) Node(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, name string) (*catalog.Node, bool, error) {
	caller, err := n.Resolver.Resolve(ctx, token)
	if err != nil {
		return nil, false, err
	}
	var out *catalog.Node
	f := Find{Scope: at, Name: name, Read: n.read(caller, ws)}
	meta, err := n.query(ctx, caller, &f, catalog.Node{}, func(v *view, ws memdb.WatchSet) (index uint64, err error) {
		out, index, err = v.node(ws)
		return index, err
	})
	return out, meta.FilteredByACLs, err
}

// NodesAt returns the nodes with an address.
func (n *Names) NodesAt(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, address string) ([]*catalog.Node, bool, error) {
	caller, err := n.Resolver.Resolve(ctx, token)
	if err != nil {
		return nil, false, err
	}
	var out []*catalog.Node
	f := Find{Scope: at, Read: n.read(caller, ws)}
	meta, err := n.query(ctx, caller, &f, catalog.Node{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		all, err := v.tx.NodesByAddress(ws, v.Partition, address)
		out = slices.DeleteFunc(all, func(n *catalog.Node) bool { return !v.readsNode(n.Scope, n.Node) })
		return v.unknownIndex(), err
	})
	return out, meta.FilteredByACLs, err
}

// ServicesAt returns the services with an instance at an address. Sidecars and instances without an own address are
// excluded.
func (e *Catalog) ServicesAt(ctx context.Context, caller acl.Caller, f Find, address string) ([]configentry.Service, operation.Meta, error) {
	var out []configentry.Service
	meta, err := e.query(ctx, caller, &f, struct{}{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		out = []configentry.Service{}
		all, err := v.tx.InstancesByAddress(ws, v.Partition, address)
		for _, i := range all {
			s := configentry.Service{Name: i.Service.Service, Scope: i.Scope}
			if i.Kind != catalog.KindConnectProxy && !slices.Contains(out, s) && v.readsNode(i.Scope, i.Node) && v.readsService(i.Scope, s.Name) {
				out = append(out, s)
			}
		}
		return v.tx.LastIndex(state.TableInstances), err
	})
	return out, meta, err
}

// servicesAt handles GET /v1/internal/services-at/:address.
func (a *API) servicesAt(r *httpserver.Request) (any, error) {
	f, err := a.find(r, "")
	if err != nil {
		return nil, err
	}
	f.Scope = r.Scope // addresses of peers can be those of local services
	address := r.PathValue("address")
	if address == "" {
		return nil, errs.New(errs.Invalid, "Missing address")
	}
	found, meta, err := a.Catalog.ServicesAt(r.Context(), r.Caller, f, address)
	return httpserver.CatalogAnswer(r, found, meta, err)
}

// ServicesAt implements dnsserver.Tables.
func (n *Names) ServicesAt(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, address string) ([]configentry.Service, bool, error) {
	caller, err := n.Resolver.Resolve(ctx, token)
	if err != nil {
		return nil, false, err
	}
	found, meta, err := n.Catalog.ServicesAt(ctx, caller, Find{Scope: at, Read: n.read(caller, ws)}, address)
	return found, meta.FilteredByACLs, err
}

// Virtual returns the virtual IP of a service, and whether the service exists.
func (n *Names) Virtual(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, service string) (address string, known, hidden bool, err error) {
	caller, err := n.Resolver.Resolve(ctx, token)
	if err != nil {
		return "", false, false, err
	}
	found, meta, err := n.VirtualIP(ctx, caller, Find{Scope: at, Name: service, Read: n.read(caller, ws)})
	if found != nil {
		address, known = found.Address, true
	}
	return address, known, meta.FilteredByACLs, err
}
