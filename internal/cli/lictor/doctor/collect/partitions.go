package collect

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// selectPartitions selects the partition that the user or the task names, else those of the role's tasks, else all.
func (c *Collector) selectPartitions(ctx context.Context) {
	f, p := c.Facts, &c.Facts.Partitions
	p.Listed = facts.Of(c.partitionNames(ctx))

	folded := func(name string) string { return tenancy.Fold(cmp.Or(name, tenancy.DefaultName)) }
	names := []string{folded(f.TaskPartition())}
	_, only := f.NamedPartition()
	if !only {
		for _, d := range f.ECS.Deployments {
			partition, _ := d.Config.Scope()
			names = append(names, folded(partition))
		}
		if f.Options.Role == "" || len(f.ECS.Deployments) == 0 {
			names = append(names, p.Listed.Value()...)
		}
	}
	names = slices.DeleteFunc(inspect.Unique(names), func(name string) bool {
		return !p.Hidden() && !slices.Contains(p.Listed.Value(), name)
	})

	p.Login = f.TaskPartition()
	if !only && len(f.ECS.Deployments) == 0 {
		p.Login = c.loginPartition(ctx, names)
	}
	for _, name := range names {
		p.Checked = append(p.Checked, &facts.Partition{Name: name, Query: name})
	}
	if len(names) == 1 && folded(p.Login) == names[0] { // the partition of the tasks may not exist
		p.Checked[0].Query = p.Login
	}
}

func (c *Collector) partitionNames(ctx context.Context) (names []string, err error) {
	listed, meta, err := c.Servers.Client.Partitions().List(ctx, queryOptions(ctx, "", ""))
	for _, p := range listed {
		names = append(names, p.Name)
	}
	if err == nil && meta.ResultsFilteredByACLs {
		err = facts.ErrFiltered
	}
	return names, err
}

// loginPartition returns the first partition with the auth method of tasks, "" for the default one or none.
func (c *Collector) loginPartition(ctx context.Context, names []string) string {
	for _, name := range append([]string{""}, names...) {
		if c.readMethod(ctx, name, c.Facts.ServiceMethod()) != nil {
			return name
		}
	}
	return ""
}

func (c *Collector) readConcerns(ctx context.Context, partition string) []attentionapi.Concern {
	return onceFor(&c.Facts.Partitions.Concerns, partition, func() ([]attentionapi.Concern, error) {
		return get[[]attentionapi.Concern](ctx, c.Servers, "/v1/operator/attention", queryOf(partition, ""))
	}).Value()
}

// readEntries reads the servers' findings, and whether the token can read all entries that these may be about. Only intentions can be
// listed for all namespaces at once.
func (c *Collector) readEntries(ctx context.Context, p *facts.Partition) {
	c.readConcerns(ctx, p.Query)
	for _, kind := range facts.EntryKinds {
		namespace := ""
		if kind == configentry.KindServiceIntentions {
			namespace = tenancy.Wildcard
		}
		onceFor(&p.Entries, kind, func() ([]facts.Entry, error) {
			return list[[]facts.Entry](ctx, c, "/v1/config/"+string(kind), queryOf(p.Query, namespace))
		})
	}
	if c.Facts.Agent.URL != nil {
		once(&c.Facts.Agent.Proxies, func() (map[string]*api.AgentService, error) {
			return c.agent.Client.Agent().ServicesWithFilterOpts(sidecarFilter, queryOptions(ctx, "", ""))
		})
	}
}

// readNames reads the tasks and services that the host names concern.
func (c *Collector) readNames(ctx context.Context, p *facts.Partition) {
	p.Unreachable = facts.Of(list[[]proxyapi.Unreachable](ctx, c, "/v1/connect/unreachable", queryOf(p.Query, "")))
	names, _ := p.Names() // the rule reports the error
	if len(names) == 0 {
		return
	}
	p.Proxies = facts.Of(c.sidecarsIn(ctx, p.Query))
	var targets []configentry.Service
	for _, n := range names {
		targets = append(targets, n.Destination(p.Name))
	}
	readAhead(ctx, &p.NameTargets, targets, c.nameTarget)
	for _, to := range targets {
		onceFor(&p.NameTargets, to, func() (facts.NameTarget, error) { return c.nameTarget(ctx, to) })
	}
}

// sidecarsIn returns the sidecars of all tasks without a client agent.
func (c *Collector) sidecarsIn(ctx context.Context, partition string) (all []*api.AgentService, err error) {
	q := queryOptions(ctx, partition, "")
	q.NodeMeta = taskenv.SyntheticNode
	nodes, meta, err := c.Servers.Client.Catalog().Nodes(q)
	if err != nil {
		return nil, err
	}
	hidden := c.incomplete(meta, nil)

	q = queryOptions(ctx, partition, tenancy.Wildcard)
	q.Filter = sidecarFilter
	for _, node := range nodes {
		found, meta, err := c.Servers.Client.Catalog().NodeServiceList(node.Node, q)
		if err != nil {
			return nil, err
		}
		hidden = cmp.Or(hidden, c.incomplete(meta, nil))
		if found != nil {
			all = append(all, found.Services...)
		}
	}
	return all, hidden
}

func (c *Collector) nameTarget(ctx context.Context, service configentry.Service) (facts.NameTarget, error) {
	q := queryOptions(ctx, service.Partition, service.Namespace)
	proxies, meta, err := c.Servers.Client.Catalog().Connect(service.Name, "", q)
	switch {
	case err != nil, len(proxies) > 0:
		return facts.NameTarget{HasProxy: len(proxies) > 0}, err
	case meta.ResultsFilteredByACLs:
		return facts.NameTarget{}, facts.ErrFiltered
	case c.routesToProxy(ctx, service):
		return facts.NameTarget{HasProxy: true}, nil
	}
	_, _, err = c.Servers.Client.ConfigEntries().Get(api.ServiceIntentions, service.Name, q)
	if hasIntentions := err == nil; !hasIntentions {
		return facts.NameTarget{}, nil
	}
	instances, _, err := c.Servers.Client.Catalog().Service(service.Name, "", q)
	return facts.NameTarget{ScaledToZero: err == nil && len(instances) == 0}, nil
}

// routesToProxy reports whether the routes of a service lead to a peer, or to a service with a proxy.
func (c *Collector) routesToProxy(ctx context.Context, s configentry.Service) bool {
	path := "/v1/discovery-chain/" + url.PathEscape(s.Name)
	routes, err := get[struct{ Chain discoverychain.Chain }](ctx, c.Servers, path, queryOf(s.Partition, s.Namespace))
	return err == nil && slices.ContainsFunc(slices.Collect(maps.Values(routes.Chain.Targets)), func(t *discoverychain.Target) bool {
		if t.Peer != "" || t.Scope() == s.Scope && tenancy.SameName(t.Service, s.Name) {
			return t.Peer != ""
		}
		proxies, _, _ := c.Servers.Client.Catalog().Connect(t.Service, "", queryOptions(ctx, t.Partition, t.Namespace))
		return len(proxies) > 0
	})
}

// readAttention reads the calls, and what makes the servers' findings more exact.
func (c *Collector) readAttention(ctx context.Context, p *facts.Partition) {
	for _, concern := range c.readConcerns(ctx, p.Query) {
		if concern.Kind == attentionapi.Logins {
			c.readLoginTasks(ctx, concern.Items)
		}
	}

	found, err := get[struct{ Calls []facts.Call }](ctx, c.Servers, "/v1/connect/map", queryOf(p.Query, tenancy.Wildcard))
	p.Calls = facts.Of(found.Calls, err)
	selection := c.Facts.Selection()
	for _, call := range found.Calls {
		if call.MayBeUnread(c.config.Now()) && selection.HasAny(call.Source, call.Destination) {
			onceFor(&p.Protocols, call.Destination, func() (string, error) { return c.protocolOf(ctx, call.Destination) })
		}
	}
}

// readLoginTasks reads which tasks have attempted the denied logins, if a revoked task may have stopped.
func (c *Collector) readLoginTasks(ctx context.Context, denied []finding.Finding) {
	if len(denied) == 0 || len(c.Facts.ECS.Stopped) == 0 || len(c.readRevocations(ctx)) == 0 {
		return
	}
	for _, login := range denied {
		onceFor(&c.Facts.Partitions.Logins, login.Name, func() (string, error) {
			path := "/v1/acl/login/" + url.PathEscape(login.Name)
			type denial struct {
				Identity struct{ Values map[string]string }
			}
			found, err := get[denial](ctx, c.Servers, path, queryOf(login.Partition, login.Namespace))
			return strings.ToLower(found.Identity.Values["session_name"]), err // ECS names a role's session by the task's ID
		})
	}
}

func (c *Collector) protocolOf(ctx context.Context, service configentry.Service) (string, error) {
	response, _, err := c.Servers.Client.DiscoveryChain().Get(service.Name, nil, queryOptions(ctx, service.Partition, service.Namespace))
	if err != nil || response.Chain == nil {
		return "", err
	}
	return response.Chain.Protocol, nil
}
