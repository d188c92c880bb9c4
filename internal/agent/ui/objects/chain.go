package objects

import (
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// chainStep is a box in the diagram of a discovery chain.
type chainStep struct {
	Condition  string // for the requests that reach the box
	Kind       string // "router", "split" or "service"
	Name, Note string
	Link       string
	Next       []*chainStep
}

// maxChainSteps is the number of boxes after which routers and splits are not expanded any more.
const maxChainSteps = 200

// describeChain returns the diagram of a discovery chain, nil if all calls simply go to the service.
func describeChain(r *frame.Request, c *api.CompiledDiscoveryChain) *chainStep {
	steps := 0
	var describe func(condition, name string) *chainStep
	describe = func(condition, name string) *chainStep {
		node, step := c.Nodes[name], &chainStep{Condition: condition, Kind: "split", Name: "by weight"}
		switch steps++; {
		case node != nil && node.Resolver != nil:
			step = describeTarget(r, c, condition, node.Resolver.Target)
			if failover := node.Resolver.Failover; failover != nil {
				for _, id := range failover.Targets {
					step.Next = append(step.Next, describeTarget(r, c, "failover", id))
				}
			}
		case node == nil || steps > maxChainSteps:
			step.Note = "not shown"
		case len(node.Routes) > 0:
			step.Kind, step.Name, step.Note = "router", c.ServiceName, "the first matching route applies"
			for _, route := range node.Routes {
				step.Next = append(step.Next, describe(describeMatch(route.Definition), route.NextNode))
			}
		default:
			for _, s := range node.Splits {
				step.Next = append(step.Next, describe(strconv.FormatFloat(float64(s.Weight), 'f', -1, 32)+"%", s.NextNode))
			}
		}
		return step
	}
	if c.Default {
		return nil
	}
	return describe("", c.StartNode)
}

func describeTarget(r *frame.Request, c *api.CompiledDiscoveryChain, condition, id string) *chainStep {
	step := &chainStep{Condition: condition, Kind: "service", Name: id}
	t := c.Targets[id]
	if t == nil {
		return step
	}
	if _, peer, ok := strings.Cut(t.ID, ".external."); ok { // the API client has no fields for the peer and the partition of a target
		step.Name = t.Service + " of peer " + peer
		return step
	}
	partition := r.Get("partition")
	if place, ok := strings.CutSuffix(t.ID, "."+t.Datacenter); ok {
		partition = place[strings.LastIndexByte(place, '.')+1:]
	}
	target := frame.Service(partition, t.Namespace, t.Service)
	step.Name, step.Link = r.ShortName(target), r.ServiceLink("service", target)
	if t.ServiceSubset != "" {
		step.Note = "subset " + t.ServiceSubset
	}
	return step
}
