package proxyapi

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// checkNames corrects a request that would arrive, if the source's tasks call by host name and have no address for the destination.
func (x *explainer) checkNames(out *Explanation) error {
	if !out.Arrives || x.Source.Peer != "" {
		return nil
	}
	sidecars, err := x.tx.ConnectInstances(x.ws, x.Source.Scope, x.Source.Name)
	if err != nil {
		return err
	}
	defaults, err := x.view.Entry(configentry.KindProxyDefaults, x.Source.Scope, configentry.GlobalName)
	if err != nil {
		return err
	}
	table := defaults.ProxyDefaults.NamesFor(x.Source.Namespace)
	var reason, change string
	for _, i := range sidecars {
		if !x.caller.Allowed(i.Scope, acl.NodeRead, i.Node) {
			return nil
		}
		s, err := proxycfg.WithDefaults(i.Service, x.view.Entry, x.view.MayRead)
		isUpstream := func(u catalog.Upstream) bool {
			return (u.LocalBindPort != 0 || u.LocalBindSocketPath != "") && x.isDestination(proxycfg.Destination(&u, i.Scope))
		}
		if err != nil || s.Proxy.Mode == "transparent" || slices.ContainsFunc(s.Proxy.Upstreams, isUpstream) {
			return err
		}
		if reason, change = x.unresolved(i, table); reason == "" {
			return nil
		}
	}
	if reason != "" {
		out.Arrives, out.Reason, out.Change = false, reason, change+" (see docs/ecs/names.md)"
	}
	return nil
}

func (x *explainer) isDestination(s configentry.Service) bool {
	return s.Scope == x.Destination.Scope && tenancy.SameName(s.Name, x.Destination.Name)
}

// unresolved returns why no host name leads to the destination in a task, or "".
func (x *explainer) unresolved(sidecar *catalog.Instance, table []configentry.Name) (reason, change string) {
	task := proxycfg.NewNameTask(sidecar.Scope, &sidecar.Proxy)
	if len(task.NamePorts) > 0 {
		reason = fmt.Sprintf("%s has neither a host name nor an upstream for %s", x.Source, x.Destination)
		change = fmt.Sprintf("add %s to Names in the proxy-defaults", x.Destination)
	} else if sidecar.Task() == "" {
		return "", ""
	}
	for _, n := range table {
		if !x.isDestination(n.Destination(x.Source.Partition)) {
			continue
		}
		i := slices.IndexFunc(table, func(other configentry.Name) bool {
			use := task.Use(&other)
			return tenancy.SameName(other.Name, n.Name) && (use == proxycfg.PortMissing || use == proxycfg.PortCollision)
		})
		if i < 0 {
			return "", ""
		}
		why := "is not one of their name ports"
		change = fmt.Sprintf("deploy %s with %d as a name port", x.Source, table[i].Port)
		if task.Use(&table[i]) == proxycfg.PortCollision {
			why, change = "belongs to their application", "give the name or the application another port"
		}
		reason = fmt.Sprintf("the name %s does not resolve to the mesh in the tasks of %s: port %d %s", n.Name, x.Source, table[i].Port, why)
	}
	return reason, change
}
