package objects

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// upstream is a service that an application can call, with the local address for it.
type upstream struct {
	Name, Address string
	Link          string // "" if the service has no page
	Missing       bool   // there is no such service
}

// upstreams returns the distinct upstreams of a service's sidecar proxies.
func upstreams(r *frame.Request, proxies []*api.ServiceEntry, findings traffic.Findings) (all []upstream) {
	for _, p := range proxies {
		if p.Service.Proxy == nil {
			continue
		}
		source := traffic.Key(p.Service.Partition, p.Service.Namespace, p.Service.Proxy.DestinationServiceName)
		for _, u := range p.Service.Proxy.Upstreams {
			partition, namespace := cmp.Or(u.DestinationPartition, p.Service.Partition), cmp.Or(u.DestinationNamespace, p.Service.Namespace)
			row := upstream{Name: r.ShortName(frame.Service(partition, namespace, u.DestinationName)), Address: u.LocalBindSocketPath}
			if u.LocalBindPort != 0 {
				row.Address = net.JoinHostPort(cmp.Or(u.LocalBindAddress, "127.0.0.1"), strconv.Itoa(u.LocalBindPort))
			}
			switch {
			case u.DestinationPeer != "":
				row.Name = u.DestinationName + " of peer " + u.DestinationPeer
			case findings.Between(source, traffic.Key(partition, namespace, u.DestinationName)).Has(callstats.NoService):
				row.Missing = true
			case u.DestinationType != api.UpstreamDestTypePreparedQuery:
				row.Link = r.ServiceLink("service", frame.Service(partition, namespace, u.DestinationName))
			}
			all = append(all, row)
		}
	}
	slices.SortFunc(all, func(a, b upstream) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address)) })
	return slices.Compact(all)
}
