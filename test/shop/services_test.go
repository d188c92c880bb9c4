//go:build linux && (ci || release)

package shop

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/workload"
)

// shortDraining is the deregistration delay of stories that have to wait for it. It outlasts the TTL of Cloud Map.
const shortDraining = 15 * time.Second

const paymentsPort = 50051

// services returns the shop's services. draining is the deregistration delay of api; 0 is AWS's default.
func services(draining time.Duration) []harness.ServiceSpec {
	return []harness.ServiceSpec{
		{
			Name: "web", Port: 8080,
			LoadBalancer: &harness.LoadBalancer{HealthInterval: 5 * time.Second, DeregistrationDelay: shortDraining},
			// AWS advises a longer keep-alive than the load balancer's idle timeout of 60 s.
			Command:    "exec /usr/bin/gunicorn --chdir /srv --bind $HOST:$PORT --threads 4 --keep-alive 75 storefront:application",
			Containers: map[string]string{harness.ClientContainer + "-cart": "exec /usr/bin/python3 /srv/cart_client.py"},
			Calls: []workload.Load{
				{To: "api", Rate: 5, NewConnections: true},
				{To: "cart"},
			},
		},
		{
			Name: "api", Port: 8080, Tasks: 2,
			LoadBalancer: &harness.LoadBalancer{HealthInterval: 5 * time.Second, DeregistrationDelay: draining},
			Calls: []workload.Load{
				{To: "payments", Rate: 3},
				{To: "mail", Rate: 0.3, NewConnections: true},
				{To: "shipping", Rate: 0.5},
			},
		},
		{Name: "worker", Tasks: 4, Calls: []workload.Load{{To: "stock", Rate: 2}}},
		{Name: "stock", Port: 8080, Tasks: 2, HealthCheck: true, Environment: map[string]string{"CAPACITY": "20"}},
		{Name: "payments", Port: paymentsPort, Protocol: "grpc", Tasks: 2, HealthCheck: true},
		{Name: "cart", Port: 6379, Protocol: "tcp", HealthCheck: true, Command: "exec redis-server --bind $HOST --protected-mode no --save ''"},
		{Name: "mail", Port: 8080, HealthCheck: true},
		{Name: "shipping", Port: 8080, Cluster: "logistics", NoSidecar: true}, // of another team
	}
}

// measuredServices are those of the shop, with load_balancer_port for the one that only customers call.
func measuredServices() []harness.ServiceSpec {
	specs := services(shortDraining)
	for i := range specs {
		if specs[i].Name == "web" {
			measureBalancer(&specs[i])
		}
	}
	return specs
}

// outsideCallers are the callers that are no tasks, with their calls. They call the service's load balancer.
var outsideCallers = func() map[string]workload.Load {
	callers := map[string]workload.Load{
		"customers": {To: "web", Rate: 4, NewConnections: true},
		"lambda":    {To: "api", Rate: 1, NewConnections: true},
	}
	for _, k := range kinds {
		if k.balanced {
			callers["users of "+k.name] = k.load()
		}
	}
	return callers
}()

// measureBalancer sets load_balancer_port, except for the programs of another commit, which may lack it.
func measureBalancer(spec *harness.ServiceSpec) {
	if controlplane.TestedCommit() == "" {
		spec.LoadBalancerPort = 20080
	}
}

// outsidePairs returns the pairs of the outside callers whose service is among specs.
func outsidePairs(specs []harness.ServiceSpec) (pairs []workload.Pair) {
	for _, name := range slices.Sorted(maps.Keys(outsideCallers)) {
		to := outsideCallers[name].To
		if slices.ContainsFunc(specs, func(spec harness.ServiceSpec) bool { return spec.Name == to }) {
			pairs = append(pairs, workload.Pair{From: name, To: to})
		}
	}
	return pairs
}

func startOutsideCallers(t *testing.T, system *harness.System, specs []harness.ServiceSpec) {
	for _, pair := range outsidePairs(specs) {
		load := outsideCallers[pair.From]
		load.Addr = system.Service(load.To).LoadBalancerAddr()
		system.StartCaller(t, pair.From, load)
	}
}
