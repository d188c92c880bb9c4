package objects

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// nodeRow is a node in the list, with the worst status of its checks and those of its services.
type nodeRow struct {
	*api.Node
	Status string
}

func showNodes(r *frame.Request) (any, error) {
	if err := r.FollowAny(func(q *api.QueryOptions) error {
		_, _, err := r.Client.Catalog().Nodes(q)
		return err
	}, func(q *api.QueryOptions) error {
		_, err := failingNodes(r, q)
		return err
	}); err != nil {
		return nil, err
	}
	nodes, meta, err := r.Client.Catalog().Nodes(r.Follow())
	if err != nil {
		return nil, err
	}
	if meta.ResultsFilteredByACLs {
		r.NeedRules(r.ScopeOf(tenancy.DefaultName), frame.Rule(acl.NodeRead, ""))
	}
	failing, err := failingNodes(r, r.Follow())
	if err != nil {
		return nil, err
	}
	rows := make([]nodeRow, len(nodes))
	for i, n := range nodes {
		rows[i] = nodeRow{n, cmp.Or(failing[n.Node], api.HealthPassing)}
	}
	slices.SortStableFunc(rows, func(a, b nodeRow) int {
		return slices.Index(statuses, a.Status) - slices.Index(statuses, b.Status)
	})
	return paginate(r, rows, func(n nodeRow) string { return n.Node.Node + " " + n.Address + " " + n.Status }), nil
}

// failingNodes returns the worst status of each node with a check that does not pass.
func failingNodes(r *frame.Request, q *api.QueryOptions) (map[string]string, error) {
	q.Filter = `Status != "passing"`
	checks, _, err := r.Client.Health().State(api.HealthAny, q)
	if err != nil {
		return nil, err
	}
	byNode := map[string]api.HealthChecks{}
	for _, c := range checks {
		byNode[c.Node] = append(byNode[c.Node], c)
	}
	worst := map[string]string{}
	for node, checks := range byNode {
		worst[node] = checks.AggregatedStatus()
	}
	return worst, nil
}

// nodePage is the data of node.html.
type nodePage struct {
	*api.Node
	failureReasons
	Properties []property
	Checks     api.HealthChecks // node checks
	Services   []nodeService
}

type nodeService struct {
	*api.AgentService
	OwnChecks api.HealthChecks
	Checks    api.HealthChecks // including node checks
}

func showNode(r *frame.Request) (any, error) {
	name := r.Get("name")
	r.Title = name
	checks, _, err := r.Client.Health().Node(frame.Segment(name), r.Follow())
	if err != nil {
		return nil, err
	}
	found, meta, err := r.Client.Catalog().NodeServiceList(frame.Segment(name), nil)
	if err != nil {
		return nil, err
	}
	if found == nil || found.Node == nil {
		if meta.ResultsFilteredByACLs {
			r.NeedRules(r.ScopeOf(tenancy.DefaultName), frame.Rule(acl.NodeRead, name))
			return nil, frame.Denied("The node does not exist, or your token may not view it.")
		}
		return nil, frame.NotFound("node", name)
	}
	p := nodePage{Node: found.Node, Properties: []property{{"Address", found.Node.Address}, {"ID", found.Node.ID}}}
	for _, key := range slices.Sorted(maps.Keys(found.Node.Meta)) {
		p.Properties = append(p.Properties, property{key, found.Node.Meta[key]})
	}
	byService := map[string]api.HealthChecks{}
	for _, c := range checks {
		byService[c.ServiceID] = append(byService[c.ServiceID], c)
	}
	p.Checks = byService[""]
	for _, s := range found.Services {
		p.Services = append(p.Services, nodeService{s, byService[s.ID], slices.Concat(byService[s.ID], p.Checks)})
	}
	return p, nil
}
