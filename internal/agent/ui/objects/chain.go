package objects

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// chainStep is one line in the description of a discovery chain.
type chainStep struct {
	Depth int
	Text  string
}

// describeChain describes a discovery chain from its start node. Each node is described once.
func describeChain(r *frame.Request, c *api.CompiledDiscoveryChain) []chainStep {
	var steps []chainStep
	seen := map[string]bool{}
	var tell func(depth int, how, name string)
	tell = func(depth int, how, name string) {
		node := c.Nodes[name]
		if node == nil || seen[name] && depth > 0 {
			steps = append(steps, chainStep{depth, how + name})
			return
		}
		seen[name] = true
		switch {
		case len(node.Routes) > 0:
			steps = append(steps, chainStep{depth, how + "routes"})
			for _, route := range node.Routes {
				tell(depth+1, describeMatch(route.Definition)+": ", route.NextNode)
			}
		case len(node.Splits) > 0:
			steps = append(steps, chainStep{depth, how + "split"})
			for _, s := range node.Splits {
				tell(depth+1, strconv.FormatFloat(float64(s.Weight), 'f', -1, 32)+" %: ", s.NextNode)
			}
		case node.Resolver != nil:
			steps = append(steps, chainStep{depth, how + "to " + targetName(r, c, node.Resolver.Target)})
			if node.Resolver.Failover != nil {
				for _, t := range node.Resolver.Failover.Targets {
					steps = append(steps, chainStep{depth + 1, "failover: " + targetName(r, c, t)})
				}
			}
		}
	}
	tell(0, "", c.StartNode)
	return steps
}

func targetName(r *frame.Request, c *api.CompiledDiscoveryChain, id string) string {
	t := c.Targets[id]
	if t == nil {
		return id
	}
	partition := r.Get("partition")
	if place, ok := strings.CutSuffix(t.ID, "."+t.Datacenter); ok { // the API client has no field for the partition of a target
		partition = place[strings.LastIndexByte(place, '.')+1:]
	}
	name := shortName(r, partition, t.Namespace, t.Service)
	if t.ServiceSubset != "" {
		name += ", subset " + t.ServiceSubset
	}
	return name
}

// describeMatch returns the match conditions of a route in words.
func describeMatch(route *api.ServiceRoute) string {
	if route == nil || route.Match == nil || route.Match.HTTP == nil {
		return "all other requests"
	}
	m := route.Match.HTTP
	var parts []string
	for _, path := range []struct{ how, value string }{{"path ", m.PathExact}, {"path prefix ", m.PathPrefix}, {"path regex ", m.PathRegex}} {
		if path.value != "" {
			parts = append(parts, path.how+path.value)
		}
	}
	if len(m.Methods) > 0 {
		parts = append(parts, strings.Join(m.Methods, ", "))
	}
	if n := len(m.Header) + len(m.QueryParam); n > 0 {
		parts = append(parts, fmt.Sprintf("%d headers or parameters", n))
	}
	return strings.Join(parts, ", ")
}
