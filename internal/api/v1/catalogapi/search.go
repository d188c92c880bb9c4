package catalogapi

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// FoundInstance is a result of SearchInstances.
type FoundInstance struct {
	Service, ID, Node, Address string // the instance's service name, ID, node and address, which may be that of the node
	Port                       int    // of the instance
	tenancy.Scope
}

// maxFoundInstances is the maximum number of results of SearchInstances.
const maxFoundInstances = 50

// SearchInstances returns the first readable instances, except sidecars, with f.Name in their ID, metadata values, or address and
// port, in any case. A sidecar's exact address and port find its instance.
func (e *Catalog) SearchInstances(ctx context.Context, caller acl.Caller, f Find) ([]FoundInstance, operation.Meta, error) {
	var out []FoundInstance
	text := strings.ToLower(f.Name)
	f.MinIndex = 0
	meta, err := e.query(ctx, caller, &f, nil, func(v *view, _ memdb.WatchSet) (uint64, error) {
		out = []FoundInstance{}
		index := v.tx.LastIndex(state.TableInstances)
		if v.noPermissions() {
			return index, nil
		}
		instances, err := v.tx.Instances(nil, v.Scope)
		for _, i := range instances {
			// Permissions come first: whether results were left out must not depend on the text.
			if !v.readsService(i.Scope, i.Service.Service) || !v.readsNode(i.Scope, i.Node) || len(out) == maxFoundInstances {
				continue
			}
			found := FoundInstance{i.Service.Service, i.ID, i.Node, i.Address, i.Port, i.Scope}
			if found.Address == "" {
				node, err := v.tx.Node(nil, i.Partition, i.Node)
				if err != nil {
					return 0, err
				}
				if node != nil {
					found.Address = node.Address
				}
			}
			switch {
			case i.Kind != catalog.KindConnectProxy && containsText(i, found.Address, text):
				out = append(out, found)
			case i.Kind == catalog.KindConnectProxy && text == net.JoinHostPort(found.Address, strconv.Itoa(i.Port)):
				found.Service, found.ID = i.Proxy.DestinationServiceName, cmp.Or(i.Proxy.DestinationServiceID, i.ID)
				out = append(out, found)
			}
		}
		return index, err
	})
	return out, meta, err
}

func containsText(i *catalog.Instance, address, text string) bool {
	values := []string{i.ID, address, net.JoinHostPort(address, strconv.Itoa(i.Port))}
	for _, value := range i.Meta {
		values = append(values, value)
	}
	return slices.ContainsFunc(values, func(value string) bool { return strings.Contains(strings.ToLower(value), text) })
}

// searchInstances handles GET /v1/catalog/search.
func (a *API) searchInstances(r *httpserver.Request) (any, error) {
	found, meta, err := a.Catalog.SearchInstances(r.Context(), r.Caller, Find{Scope: r.Scope, Name: r.Query.Get("text"), Read: r.Read})
	return httpserver.CatalogAnswer(r, found, meta, err)
}
