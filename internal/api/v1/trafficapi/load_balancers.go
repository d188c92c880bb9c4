package trafficapi

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func allNamespaces(partition string) tenancy.Scope {
	return tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard}
}

// loadBalancersIn returns the calls of load balancers to the services of a scope, which may have the wildcard namespace.
func (e Graph) loadBalancersIn(tx *state.Tx, caller acl.Caller, s tenancy.Scope, statuses judge.Statuses) ([]loadbalancer.Calls, error) {
	instances, err := tx.Instances(nil, s)
	return e.readableLoadBalancers(caller, instances, statuses), err
}

// loadBalancersOf is loadBalancersIn for some services.
func (e Graph) loadBalancersOf(tx *state.Tx, caller acl.Caller, statuses judge.Statuses, services ...configentry.Service,
) ([]loadbalancer.Calls, error) {
	var instances []*catalog.Instance
	for _, s := range services {
		if s.Peer != "" {
			continue
		}
		sidecars, err := tx.ConnectInstances(nil, s.Scope, s.Name)
		if err != nil {
			return nil, err
		}
		instances = append(instances, sidecars...)
	}
	return e.readableLoadBalancers(caller, instances, statuses), nil
}

func (e Graph) readableLoadBalancers(caller acl.Caller, instances []*catalog.Instance, statuses judge.Statuses) []loadbalancer.Calls {
	all := calldiag.LoadBalancers(instances, e.LoadBalancers, statuses)
	return slices.DeleteFunc(all, func(c loadbalancer.Calls) bool { return !mayReadCalls(caller, c.Service) })
}

// MapLoadBalancer is the calls of load balancers to a service on the map.
type MapLoadBalancer struct {
	loadbalancer.Calls
	Group string `json:",omitempty"` // of the service, if it is not listed individually
}

func (e Graph) mapLoadBalancers(tx *state.Tx, caller acl.Caller, req *MapRead, statuses judge.Statuses) ([]MapLoadBalancer, error) {
	var all []loadbalancer.Calls
	var err error
	if req.Service.Name != "" {
		all, err = e.loadBalancersOf(tx, caller, statuses, req.Service)
	} else {
		all, err = e.loadBalancersIn(tx, caller, req.Scope, statuses)
	}
	var listed []MapLoadBalancer
	for i := range all {
		listed = append(listed, MapLoadBalancer{Calls: all[i]})
	}
	return listed, err
}
