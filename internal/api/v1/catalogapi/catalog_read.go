package catalogapi

import (
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServiceNode is an instance merged with its node. Its JSON is the API's.
type ServiceNode struct {
	ID                       string // of the node
	Node                     string
	Address                  string
	Datacenter               string
	TaggedAddresses          map[string]string
	NodeMeta                 map[string]string
	ServiceKind              catalog.Kind
	ServiceID                string
	ServiceName              string
	ServiceTags              []string
	ServiceAddress           string
	ServiceTaggedAddresses   map[string]catalog.ServiceAddress `json:",omitempty"`
	ServiceWeights           catalog.Weights
	ServiceMeta              map[string]string
	ServicePort              int
	ServiceSocketPath        string
	ServiceEnableTagOverride bool
	ServiceProxy             catalog.Proxy
	ServiceConnect           catalog.Connect
	ServiceLocality          *catalog.Locality
	Namespace                string `json:",omitempty"` // "" is default
	Partition                string `json:",omitempty"` // "" is default
	PeerName                 string `json:",omitempty"`
	CreateIndex              uint64
	ModifyIndex              uint64
}

// NodeServices is a node with its instances. Both are shared and read-only.
type NodeServices struct {
	Node     *catalog.Node
	Services []*catalog.Service
}

// Nodes returns the nodes of a partition, by name or by distance.
func (e *Catalog) Nodes(ctx context.Context, caller acl.Caller, f Find) ([]*catalog.Node, operation.Meta, error) {
	var out []*catalog.Node
	meta, err := e.query(ctx, caller, &f, catalog.Node{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		if v.noPermissions() {
			out = []*catalog.Node{}
			return v.tx.LastIndex(state.TableNodes), nil
		}
		rows, err := v.tx.Nodes(ws, f.Partition)
		out = make([]*catalog.Node, 0, len(rows))
		for _, n := range rows {
			if v.readsNode(n.Scope, n.Node) && v.hasMeta(n) && v.filter.Match(n) {
				out = append(out, n)
			}
		}
		return v.tx.LastIndex(state.TableNodes), err
	})
	sortByDistance(e, &f, out, func(n *catalog.Node) string { return n.Node })
	return out, meta, err
}

// ServiceNames returns the services of a namespace, each with the tags of all its instances.
func (e *Catalog) ServiceNames(ctx context.Context, caller acl.Caller, f Find) (map[string][]string, operation.Meta, error) {
	var out map[string][]string
	meta, err := e.query(ctx, caller, &f, ServiceNode{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		if v.noPermissions() {
			out = map[string][]string{}
			return v.tx.LastIndex(state.TableServiceNames), nil
		}
		rows, err := v.tx.ServiceNames(ws, f.Scope)
		if err != nil {
			return 0, err
		}
		rows = slices.DeleteFunc(rows, func(row catalog.ServiceName) bool { return !v.readsService(row.Scope, row.Name) })
		out = make(map[string][]string, len(rows))
		if !v.filter.All() || len(f.NodeMeta) > 0 {
			return v.someNames(ws, rows, out)
		}
		for i := range rows {
			out[rows[i].Name] = append([]string{}, rows[i].Tags...)
		}
		return v.tx.LastIndex(state.TableServiceNames), nil
	})
	return out, meta, err
}

// someNames adds the services with matching instances to out.
func (v *view) someNames(ws memdb.WatchSet, services []catalog.ServiceName, out map[string][]string) (uint64, error) {
	if _, err := v.tx.Instances(ws, v.Scope); err != nil {
		return 0, err
	}
	if _, err := v.tx.Nodes(ws, v.Partition); err != nil {
		return 0, err
	}
	for i := range services {
		tags, some, err := v.tagsOf(&services[i])
		if err != nil {
			return 0, err
		}
		if some {
			out[services[i].Name] = tags
		}
	}
	return v.tx.LastIndex(state.TableServiceNames, state.TableInstances, state.TableNodes), nil
}

// tagsOf returns the sorted tags of a service's matching instances, and whether there are any.
func (v *view) tagsOf(service *catalog.ServiceName) (tags []string, some bool, err error) {
	rows, err := v.tx.ServiceInstances(nil, service.Scope, service.Name)
	tags = []string{}
	for _, i := range rows {
		n, err := v.tx.Node(nil, i.Partition, i.Node)
		if err != nil {
			return nil, false, err
		}
		if n == nil || !v.readsNode(i.Scope, i.Node) || !v.hasMeta(n) || !v.filter.All() && !v.filter.Match(newServiceNode(n, i)) {
			continue
		}
		some = true
		tags = append(tags, i.Tags...)
	}
	slices.Sort(tags)
	return slices.Compact(tags), some, err
}

// Service returns the instances of a service, or with f.Connect the mesh endpoints. For an unknown service the result
// is empty.
func (e *Catalog) Service(ctx context.Context, caller acl.Caller, f Find) ([]*ServiceNode, operation.Meta, error) {
	var out []*ServiceNode
	meta, err := e.query(ctx, caller, &f, ServiceNode{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		out = []*ServiceNode{}
		return v.instances(ws, func(i *catalog.Instance, n *catalog.Node) error {
			if row := newServiceNode(n, i); v.filter.Match(row) {
				out = append(out, row)
			}
			return nil
		})
	})
	sortByDistance(e, &f, out, func(row *ServiceNode) string { return row.Node })
	return out, meta, err
}

func newServiceNode(n *catalog.Node, i *catalog.Instance) *ServiceNode {
	return &ServiceNode{
		ID: n.ID, Node: n.Node, Address: n.Address, Datacenter: n.Datacenter,
		TaggedAddresses: n.TaggedAddresses, NodeMeta: n.Meta,
		ServiceKind: i.Kind, ServiceID: i.ID, ServiceName: i.Service.Service, ServiceTags: append([]string{}, i.Tags...),
		ServiceAddress: i.Address, ServiceTaggedAddresses: i.TaggedAddresses, ServiceWeights: i.Weights,
		ServiceMeta: orEmpty(i.Meta), ServicePort: i.Port, ServiceSocketPath: i.SocketPath,
		ServiceEnableTagOverride: i.EnableTagOverride, ServiceProxy: i.Proxy, ServiceConnect: i.Connect, ServiceLocality: i.Locality,
		Namespace: tenancy.OmitDefault(i.Namespace), Partition: tenancy.OmitDefault(i.Importing().Partition), PeerName: i.Peer(),
		CreateIndex: i.CreateIndex, ModifyIndex: i.ModifyIndex,
	}
}

func orEmpty(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// Node returns a node and its instances in a namespace, or in all with "*", by ID. It returns nil for a node that does
// not exist or that the caller may not read.
func (e *Catalog) Node(ctx context.Context, caller acl.Caller, f Find) (*NodeServices, operation.Meta, error) {
	var out *NodeServices
	meta, err := e.query(ctx, caller, &f, catalog.Service{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		out = nil
		n, index, err := v.node(ws)
		if err != nil || n == nil {
			return index, err
		}
		rows, err := v.tx.NodeInstances(nil, f.Scope, n.Node)
		out = &NodeServices{Node: n, Services: make([]*catalog.Service, 0, len(rows))}
		for _, i := range rows {
			if !v.readsService(i.Scope, i.Service.Service) {
				continue
			}
			if i, err = v.central(i); err != nil {
				return 0, err
			}
			if v.filter.Match(&i.Service) {
				out.Services = append(out.Services, &i.Service)
			}
		}
		if err != nil {
			return 0, err
		}
		return v.watchCentral(ws, index)
	})
	return out, meta, err
}
