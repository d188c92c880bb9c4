package facts

import (
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// OneService has the facts of lictor doctor SERVICE. The servers' findings are in Partitions.Concerns, by the name of its partition.
type OneService struct {
	ID        configentry.Service // in lower case
	Map       Read[ServiceMap]    // of the partitions that were searched for the name
	Instances Read[[]*api.CatalogService]
	Requests  Read[requesttable.Tables]
	// Unreachable has the calls of its partition that do not arrive through the mesh, as far as the token may read them.
	Unreachable Read[[]proxyapi.Unreachable]
}

// ServiceMap is a part of GET /v1/connect/map.
type ServiceMap struct {
	Services []configentry.Service // those with instances
	Calls    []Call                // pairs with an intention, or with calls in the last hour
}

// Known returns the local services in lower case. One whose tasks have all gone still has its intentions or its last calls.
func (m ServiceMap) Known() (known []configentry.Service) {
	for _, s := range m.Services {
		known = append(known, s.Folded())
	}
	for i := range m.Calls {
		known = append(known, m.Calls[i].Source.Folded(), m.Calls[i].Destination.Folded())
	}
	known = slices.DeleteFunc(known, func(s configentry.Service) bool { return s.Peer != "" || s.Name == tenancy.Wildcard })
	slices.SortFunc(known, configentry.Service.Compare)
	return slices.Compact(known)
}

// Calls reports whether the service has called an upstream in the last hour.
func (s *OneService) Calls(upstream configentry.Service) bool {
	return slices.ContainsFunc(s.Map.Value().Calls, func(c Call) bool {
		isUsed := c.Made+c.Received()+c.Traffic.Requests > 0
		return isUsed && c.Source.Folded() == s.ID && c.Destination.Folded() == upstream.Folded()
	})
}
