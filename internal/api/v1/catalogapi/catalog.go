package catalogapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Catalog are the operations on nodes, services and their health. Lists are filtered by permission: nodes need
// node:read, services service:read, and instances and their checks both.
type Catalog struct {
	*operation.Backend
	Datacenter string
	// Coordinates says where the members are, for Find.Near. nil knows of nobody's place.
	Coordinates func() []gossip.NodeCoordinate
	// DuplicateID returns the live agent with an ID under another name or address. nil disables the check.
	DuplicateID func(id, name, addr string) (gossip.Member, bool)
	Metrics     *telemetry.Metrics // may be nil
	// RegistrationTimeout is how long Proxy waits for a missing registration; 0 is 10 seconds.
	RegistrationTimeout time.Duration

	answers    operation.WeakCache[healthKey, HealthAnswer]
	endpoints  refcache.Cache[endpointsKey, *proxycfg.Endpoints]
	unfiltered refcache.Cache[endpointsKey, *unfilteredEndpoints]
}

// Find has the parameters of catalog queries. Operations ignore parameters without a meaning for them.
type Find struct {
	tenancy.Scope          // with tenancy.Scope.Imported of what a peer exports
	Name          string   // of the service or gateway, the name or id of the node, or the state
	Tags          []string // an instance has to have all of these, in any case
	NodeMeta      []string // key:value; the node needs all of these
	Near          string   // a node name: results are sorted by distance to this node, if the caller may read it
	AtAgent       bool     // Near is the agent that received the request, which needs no permission
	Passing       bool     // all checks of an instance have to pass
	Connect       bool     // mesh endpoints of the service (sidecars, native instances and gateways) instead of its instances
	Filter        string   // filter expression for the results
	Central       bool     // merge config entries into the configuration of proxies (merge-central-config)
	SamenessGroup string   // only for ServiceHealth: search the members of this group of the partition
	DefaultGroup  bool     // the group needs DefaultForFailover, as for DNS
	operation.Read

	mayNear func(partition string) bool // reports whether the caller may know where the node Near of a partition is
}

// from returns the scope for node permissions: a namespace rule may allow its tokens to read nodes.
func (f *Find) from() tenancy.Scope {
	if f.Namespace == tenancy.Wildcard {
		return f.PartitionRoot()
	}
	return f.Scope
}

// view is a consistent view of the catalog with the permissions of a caller.
type view struct {
	*Find
	caller acl.Caller
	tx     *state.Tx
	filter *filter.Search
	subset bool // filter is that of a resolver subset, which does not apply to terminating gateways
	hidden bool // results were removed because of missing permissions
}

// query runs read as a blocking query. example has the type of the results, for f.Filter.
func (e *Catalog) query(ctx context.Context, caller acl.Caller, f *Find, example any, read func(*view, memdb.WatchSet) (uint64, error)) (operation.Meta, error) {
	expression, err := f.newSearch(ctx, caller, example)
	if err != nil {
		return operation.Meta{}, err
	}
	f.mayNear = func(partition string) bool { // without permission, the order would reveal whether the node exists
		s := f.from()
		if partition != f.Partition {
			s = tenancy.Scope{Partition: partition, Namespace: tenancy.DefaultName}
		}
		return f.AtAgent || caller.Allowed(s, acl.NodeRead, f.Near)
	}
	hidden := false
	meta, err := e.Block(ctx, caller, f.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		v := &view{Find: f, caller: caller, tx: tx, filter: expression}
		index, err := read(v, ws)
		hidden = v.hidden
		return index, cmp.Or(err, expression.Err())
	})
	meta.FilteredByACLs = hidden && !caller.Anonymous()
	return meta, err
}

// newSearch returns f.Filter for results of the type of example.
func (f *Find) newSearch(ctx context.Context, caller acl.Caller, example any) (*filter.Search, error) {
	if f.IsImported() {
		example = importedExample(example)
	}
	expression, err := filter.NewSearch(ctx, f.Filter, example, caller.Authorizer.AnyIn(f.Scope))
	if err == nil && f.IsImported() {
		expression.Convert = importedRow
	}
	return expression, err
}

// noPermissions reports whether an anonymous caller has no permission at all. Lists are then not read, which would cost time in
// proportion to the catalog, and changes do not wake the query.
func (v *view) noPermissions() bool { return v.caller.Anonymous() && !v.caller.Authorizer.Any() }

// readsNode reports whether a node may be seen, asked for from s.
func (v *view) readsNode(s tenancy.Scope, node string) bool {
	ok := v.caller.Allowed(s, acl.NodeRead, node)
	v.hidden = v.hidden || !ok
	return ok
}

// readsService reports whether a service may be seen.
func (v *view) readsService(s tenancy.Scope, service string) bool {
	ok := v.caller.Allowed(s, acl.ServiceRead, service)
	v.hidden = v.hidden || !ok
	return ok
}

// readsInstance reports whether an instance of a readable service may be seen.
func (v *view) readsInstance(i *catalog.Instance) bool {
	return v.readsNode(i.Scope, i.Node) && (!v.Connect || v.readsService(i.Scope, i.Service.Service))
}

// readsCheck reports whether a check may be seen: of a node with the node, of a
// service with both.
func (v *view) readsCheck(c *catalog.Check) bool {
	if c.ServiceID == "" {
		return v.readsNode(v.from(), c.Node)
	}
	return v.readsNode(c.Scope, c.Node) && v.readsService(c.Scope, c.ServiceName)
}

// shownChecks returns checks as responses and filters see them. The author of a subset's filter may be denied secrets too.
func (v *view) shownChecks(checks []*catalog.Check) []*catalog.Check {
	if v.subset || v.caller.Authorizer.HidesSecrets() {
		return operation.RedactedChecks(checks)
	}
	return checks
}

// hasMeta reports whether a node has all of v.NodeMeta.
func (v *view) hasMeta(n *catalog.Node) bool {
	for _, pair := range v.NodeMeta {
		key, want, _ := strings.Cut(pair, ":")
		if got, ok := n.Meta[key]; !ok || got != want {
			return false
		}
	}
	return true
}

// hasTags reports whether an instance has all of v.Tags.
func (v *view) hasTags(i *catalog.Instance) bool {
	for _, tag := range v.Tags {
		if !slices.ContainsFunc(i.Tags, func(own string) bool { return strings.EqualFold(own, tag) }) {
			return false
		}
	}
	return true
}

// unknownIndex returns the index for an unknown name. Hidden names have the same index.
func (v *view) unknownIndex() uint64 { return v.tx.LastIndex(state.TableServiceIndexes) }

// node watches and returns the node with a name or ID, if the caller may read it.
func (v *view) node(ws memdb.WatchSet) (*catalog.Node, uint64, error) {
	n, err := v.tx.Node(nil, v.Partition, v.Name)
	if err == nil && n == nil && uuid.Valid(v.Name) {
		n, err = v.tx.NodeByID(ws, v.Partition, strings.ToLower(v.Name))
	}
	if err != nil {
		return nil, 0, err
	}
	name := v.Name
	if n != nil {
		name = n.Node
	}
	if !v.readsNode(v.from(), name) {
		return nil, v.unknownIndex(), nil
	}
	index, err := v.tx.WatchNode(ws, v.Partition, name)
	return n, index, err
}

// instances calls each with every readable instance of the service, and the instance's node.
func (v *view) instances(ws memdb.WatchSet, each func(*catalog.Instance, *catalog.Node) error) (uint64, error) {
	index, err := v.watchInstances(ws)
	if err != nil {
		return 0, err
	}
	return index, v.eachInstance(each)
}

// watchInstances watches everything that the instances of the service and their health depend on, and returns the
// index.
func (v *view) watchInstances(ws memdb.WatchSet) (uint64, error) {
	imported, err := v.imported()
	if err != nil {
		return 0, err
	}
	sees := imported || v.readsService(v.Scope, v.Name)
	index, err := v.watchService(ws, v.Scope, sees)
	if err != nil {
		return 0, err
	}
	if index, err = v.watchExports(ws, index); err != nil || !sees {
		return index, err
	}
	if v.Connect {
		_, last, err := v.tx.LinkedGateways(ws, v.Scope, v.Name)
		if err != nil {
			return 0, err
		}
		index = max(index, last)
	}
	return v.watchCentral(ws, index)
}

// watchService watches the service in s if the caller may read it, and returns its index.
func (v *view) watchService(ws memdb.WatchSet, s tenancy.Scope, sees bool) (uint64, error) {
	switch {
	case !sees:
		return v.unknownIndex(), nil
	case v.Connect:
		return v.tx.WatchConnect(ws, s, v.Name)
	}
	return v.tx.WatchService(ws, s, v.Name)
}

// rows returns the instances of the service, or with Connect its mesh endpoints: sidecars, native instances and linked
// terminating gateways.
func (v *view) rows() ([]*catalog.Instance, error) {
	if !v.Connect {
		return v.tx.ServiceInstances(nil, v.Scope, v.Name)
	}
	rows, err := v.tx.ConnectInstances(nil, v.Scope, v.Name)
	if err != nil {
		return nil, err
	}
	gateways, _, err := v.tx.LinkedGateways(nil, v.Scope, v.Name)
	return slices.Concat(rows, gateways), err
}

func (v *view) eachInstance(each func(*catalog.Instance, *catalog.Node) error) error {
	rows, err := v.rows()
	if err != nil || len(rows) == 0 {
		return err
	}
	imported, err := v.imported()
	if err != nil || !imported && !v.readsService(v.Scope, v.Name) {
		return err
	}
	for _, i := range rows {
		if !v.hasTags(i) || !imported && !v.readsInstance(i) {
			continue
		}
		n, err := v.tx.Node(nil, i.Partition, i.Node)
		if err != nil {
			return err
		}
		if n == nil || !v.hasMeta(n) {
			continue
		}
		if i, err = v.central(i); err != nil {
			return err
		}
		if err := each(i, n); err != nil {
			return err
		}
	}
	return nil
}
