package dnsserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"path"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Client is the client of a query, with its token and the default partition and namespace.
type Client struct {
	Token logging.Secret
	Scope tenancy.Scope // complete
	From  netip.Addr    // for prepared queries sorted by distance

	Locality catalog.Location // where it is; empty: where this agent is
}

// lookupKey identifies a lookup.
type lookupKey struct {
	kind  kind // node, service, connect, ingress, query or reverse
	name  string
	scope tenancy.Scope
	dc    string
	peer  string
	group catalog.GroupQuery
	token logging.Secret
	from  netip.Addr // only for prepared queries
}

// objectScope returns the scope of the objects that w is about.
func (w *lookupKey) objectScope() tenancy.Scope {
	if w.peer == "" {
		return w.scope
	}
	return w.scope.Imported(w.peer)
}

type fromKey struct{}

type groupKey struct{}

// Transport sends requests to the catalog with the address of the DNS client, and those about sameness groups with a
// parameter that the published client does not have.
type Transport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if from, ok := req.Context().Value(fromKey{}).(netip.Addr); ok && from.IsValid() {
		req = req.Clone(req.Context())
		req.RemoteAddr = netip.AddrPortFrom(from, 0).String()
	}
	if req.Context().Value(groupKey{}) != nil {
		req = req.Clone(req.Context())
		req.URL.RawQuery += "&default-group"
	}
	return t.RoundTripper.RoundTrip(req)
}

// lookupResult is the result of a lookup. It is shared and read-only.
type lookupResult struct {
	instances []instance
	hidden    bool // there may be more, hidden from the token
	denied    bool // the token is unknown or has no permission
	ttl       string
	service   string // service of a prepared query

	changed []<-chan struct{} // one is closed after a change in the tables; none means unknown
}

// instance is a service instance with its node, or only a node.
type instance struct {
	node, nodeAddress, dc string
	partition             string // of the node
	peer                  string // that exports it, or ""
	meta                  map[string]string
	address               string // of the service; "" means the node's address
	otherAddress          string // address of the other IP family, or ""
	virtual               string // virtual IP of the service, or ""
	port                  int
	ports                 []catalog.ServicePort // named ports
	tags                  []string
	status                string
	weight                int // for the current health
	locality              catalog.Location
	service               configentry.Service // only for reverse lookups of services, without any other field
}

// request reads from the catalog with a blocking query. The result is empty if nothing was found.
func (s *Server) request(ctx context.Context, w lookupKey, index uint64) (*lookupResult, uint64, error) {
	timeout := lookupTimeout
	if index > 0 {
		timeout += blockingTime + blockingTime/8 // servers add jitter
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	q := (&api.QueryOptions{
		Token: w.token.Reveal(), Namespace: w.scope.Namespace, Partition: w.scope.Partition, Datacenter: w.dc, Peer: w.peer, SamenessGroup: w.group.Name,
		AllowStale: s.config.Load().AllowStale, WaitIndex: index, WaitTime: blockingTime,
	}).WithContext(ctx)
	out, meta, err := s.requestCatalog(w, q)
	var status api.StatusError
	if errors.As(err, &status) {
		switch status.Code {
		case http.StatusNotFound, http.StatusBadRequest:
			return &lookupResult{}, 0, nil
		case http.StatusForbidden:
			return &lookupResult{denied: true}, 0, nil
		}
	}
	if err != nil {
		return nil, 0, err
	}
	if meta == nil {
		return out, 0, nil
	}
	out.hidden = meta.ResultsFilteredByACLs
	return out, meta.LastIndex, nil
}

func (s *Server) requestCatalog(w lookupKey, q *api.QueryOptions) (*lookupResult, *api.QueryMeta, error) {
	if at := "/" + w.name; path.Clean(at) != at { // otherwise the request would have another path
		return &lookupResult{}, nil, nil
	}
	switch w.kind {
	case node:
		n, meta, err := s.Client.Catalog().Node(w.name, q)
		out := &lookupResult{}
		if err == nil && n != nil && n.Node != nil {
			out.instances = []instance{nodeOf(n.Node)}
		}
		return out, meta, err
	case virtual:
		return s.requestVirtualIP(w, q)
	case reverse:
		q.Filter = fmt.Sprintf("Address == %q", w.name)
		nodes, meta, err := s.Client.Catalog().Nodes(q)
		out := &lookupResult{}
		for _, n := range nodes {
			out.instances = append(out.instances, nodeOf(n))
		}
		if err != nil || len(nodes) > 0 {
			return out, meta, err
		}
		return s.requestServices(w, q)
	case query:
		q = q.WithContext(context.WithValue(q.Context(), fromKey{}, w.from))
		q.WaitIndex = 0
		r, _, err := s.Client.PreparedQuery().Execute(w.name, q)
		if err != nil {
			return nil, nil, err
		}
		entries := make([]*api.ServiceEntry, len(r.Nodes))
		for i := range r.Nodes {
			entries[i] = &r.Nodes[i]
		}
		out := instancesOf(entries)
		out.ttl, out.service = r.DNS.TTL, r.Service
		return out, nil, nil
	}
	if w.group.Name != "" {
		q = q.WithContext(context.WithValue(q.Context(), groupKey{}, true))
	}
	find := s.Client.Health().Service
	switch w.kind {
	case connect:
		find = s.Client.Health().Connect
	case ingress:
		find = func(name, _ string, passing bool, q *api.QueryOptions) ([]*api.ServiceEntry, *api.QueryMeta, error) {
			return s.Client.Health().Ingress(name, passing, q)
		}
	}
	entries, meta, err := find(w.name, w.group.Tag, w.group.Passing, q)
	return instancesOf(entries), meta, err
}

func (s *Server) requestVirtualIP(w lookupKey, q *api.QueryOptions) (*lookupResult, *api.QueryMeta, error) {
	var reply *struct{ Address string }
	meta, err := s.Client.Raw().Query("/v1/internal/service-virtual-ip/"+w.name, &reply, q)
	out := &lookupResult{}
	if reply != nil {
		out.instances = []instance{{virtual: reply.Address}}
	}
	return out, meta, err
}

// requestServices returns the services with an address.
func (s *Server) requestServices(w lookupKey, q *api.QueryOptions) (*lookupResult, *api.QueryMeta, error) {
	var list []configentry.Service
	q.Filter = ""
	meta, err := s.Client.Raw().Query("/v1/internal/services-at/"+w.name, &list, q)
	out := &lookupResult{}
	for _, at := range list {
		out.instances = append(out.instances, instance{service: at})
	}
	return out, meta, err
}

func nodeOf(n *api.Node) instance {
	return instance{
		node: n.Node, nodeAddress: n.Address, dc: n.Datacenter, partition: n.Partition, peer: n.PeerName, meta: n.Meta, status: api.HealthPassing,
		otherAddress: otherAddress(n.Address, n.TaggedAddresses, nodeTag),
	}
}

// otherAddress returns the tagged LAN address of the other IP family, or "".
func otherAddress[T any](address string, tagged map[string]T, text func(T) string) string {
	if len(tagged) == 0 {
		return ""
	}
	v6 := strings.Contains(address, ":")
	for _, tag := range catalog.LANTags {
		if at := text(tagged[tag]); at != "" && strings.Contains(at, ":") != v6 {
			return at
		}
	}
	return ""
}

func nodeTag(at string) string { return at }

func instancesOf(entries []*api.ServiceEntry) *lookupResult {
	out := &lookupResult{instances: make([]instance, 0, len(entries))}
	for _, e := range entries {
		i := nodeOf(e.Node)
		i.address, i.port, i.tags = e.Service.Address, e.Service.Port, e.Service.Tags
		for _, p := range e.Service.Ports {
			i.ports = append(i.ports, catalog.ServicePort(p))
		}
		if i.address != "" {
			i.otherAddress = otherAddress(i.address, e.Service.TaggedAddresses, func(at api.ServiceAddress) string { return at.Address })
		}
		if at := cmp.Or(e.Service.Locality, e.Node.Locality); at != nil {
			i.locality = catalog.Locate((*catalog.Locality)(at), e.Service.Meta)
		}
		i.status, i.weight = e.Checks.AggregatedStatus(), e.Service.Weights.Passing
		if i.status == api.HealthWarning {
			i.weight = e.Service.Weights.Warning
		}
		out.instances = append(out.instances, i)
	}
	return out
}
