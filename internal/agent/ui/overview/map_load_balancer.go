package overview

import (
	"cmp"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/finding"
)

// loadBalancerID is the ID of the box for all load balancers. Those of services and groups have other prefixes.
const loadBalancerID = "outside:load-balancer"

// mapLoadBalancer is the calls of load balancers to a service, as returned by /v1/connect/map.
type mapLoadBalancer struct {
	loadbalancer.Calls
	Group string
}

// addLoadBalancers adds a line from the load balancer to each service or group that it calls.
func (m *mapPage) addLoadBalancers(r *frame.Request, all []mapLoadBalancer) {
	var lines []*row
	sums := map[*box]*loadbalancer.Calls{}
	for i := range all {
		c := &all[i]
		to := m.end(r, callEnd{Group: c.Group, Service: c.Service})
		page := r.ServiceLink("service", c.Service)
		if c.NotMeasured != "" {
			m.Unmeasured = append(m.Unmeasured, &box{Name: r.ShortName(c.Service), Link: page})
		}
		if sums[to] == nil {
			sums[to] = &loadbalancer.Calls{}
			line := &row{Source: m.loadBalancer(r), Destination: to, State: "used", Link: page}
			if to.Group {
				line.Link = to.Link
			}
			lines = append(lines, line)
		}
		sums[to].Traffic.Add(&c.Traffic)
		sums[to].Health = sums[to].Health.Worse(c.Health)
		sums[to].NotMeasured = cmp.Or(sums[to].NotMeasured, c.NotMeasured)
	}

	for _, line := range lines {
		sum := sums[line.Destination]
		line.trafficText = describeLoadBalancer(sum)
		line.weight = float64(sum.Traffic.Requests+sum.Traffic.Connections) * callstats.Retention.Minutes()
	}
	m.Rows = append(m.Rows, lines...)
}

func (m *mapPage) loadBalancer(r *frame.Request) *box {
	if m.boxes[loadBalancerID] == nil {
		m.boxes[loadBalancerID] = &box{ID: loadBalancerID, Name: traffic.LoadBalancerName, Note: "outside the mesh", Link: mapLink(r)}
	}
	return m.boxes[loadBalancerID]
}

func describeLoadBalancer(c *loadbalancer.Calls) trafficText {
	text := describeTraffic(&c.Traffic, false)
	text.Failing = lineClasses[c.Health]
	if c.NotMeasured == "" {
		text.Traffic = cmp.Or(text.Traffic, "no calls in the last minute")
		return text
	}

	if c.Health == callstats.Healthy { // another service of the group is measured
		text.Failing = lineClasses[callstats.NotMeasured]
	}
	if c.Traffic.Requests+c.Traffic.Errors+c.Traffic.Waiting == 0 {
		text.Label = string(callstats.NotMeasured)
		text.Traffic = finding.LoadBalancerNotMeasured
	} else {
		text.Label = "partly measured"
		text.Traffic = finding.LoadBalancerNotMeasured + ", except: " + text.Traffic
	}
	return text
}
