package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// network checks that security groups allow connections from the tasks to the servers and to the proxies of upstreams.
func network(r report, f *facts.Facts) {
	n, err := f.Network.EC2.Get()
	switch {
	case len(f.Network.Targets) == 0:
		r.skipWithoutTasks(f, "no running task to check")
		return
	case errs.KindOf(err) == errs.Denied:
		r.skip(finding.SkippedForAWSAccess,
			"cannot read security groups: the AWS credentials need ec2:DescribeNetworkInterfaces and ec2:DescribeSecurityGroups")
		return
	case err != nil:
		r.skipUnread(err, "cannot read security groups")
		return
	}

	paths, unknown := pathsOf(f, &n)
	for _, p := range paths {
		securityGroups(r, &n, p)
	}
	if r.isEmpty() {
		r.skip(finding.SkippedAsUndecidable, "no security groups to check: the network interfaces of the tasks or their destinations "+
			"were not found in this AWS account in %s", f.AWS.Region.Value())
	} else if len(unknown) > 0 {
		r.skip(finding.SkippedAsUndecidable, "cannot check the connections to %s: a network interface was not found in the tasks' VPC",
			inspect.FirstItems(inspect.Unique(unknown)))
	}
	if hosts := f.Network.Unresolved; len(hosts) > 0 {
		r.skip(finding.SkippedAsUndecidable, "cannot check the connections to the servers: %s does not resolve from this machine",
			inspect.FirstItems(hosts))
	}
	if !f.Servers.Up() {
		r.skipWithoutServers(f)
	} else if f.Network.Unread != nil {
		r.skipUnread(f.Network.Unread, "cannot read the addresses of all servers and upstreams")
	}
}

// groupPath stands for all connections between two sets of security groups at one port.
type groupPath struct {
	first    *facts.Deployment
	target   facts.Target
	from, to *inspect.NetworkInterface
	joining  []configentry.Service // those that reach the servers by it
	calls    []finding.Call        // between services
}

// pathsOf also returns the targets whose network interface was not found.
func pathsOf(f *facts.Facts, n *inspect.Network) (paths []*groupPath, unknown []string) {
	known := map[string]*groupPath{}
	for _, d := range f.ECS.Deployments {
		from := n.Interface(d.Task.NetworkInterface())
		for _, t := range f.Network.Targets[d] {
			var to *inspect.NetworkInterface
			if from != nil {
				to = n.Peer(from, t.Addr)
			}
			if to == nil {
				unknown = append(unknown, t.String())
			}
			if to == nil || from == to {
				continue
			}
			key := fmt.Sprint(from.Groups, to.Groups, t.Port)
			if known[key] == nil {
				known[key] = &groupPath{first: d, target: t, from: from, to: to}
				paths = append(paths, known[key])
			}
			if t.Upstream.Name == "" {
				known[key].joining = append(known[key].joining, d.Subject())
			} else {
				known[key].calls = append(known[key].calls, finding.Call{Source: d.Subject(), Destination: t.Upstream})
			}
		}
	}
	return paths, unknown
}

func securityGroups(r report, n *inspect.Network, p *groupPath) {
	r.affects = p.joining
	blocked := func(code finding.Code, own, peer *inspect.NetworkInterface) {
		group, peerGroup := groupsForRule(n, own, peer, p.target.Port)
		f := r.aboutThe(finding.AboutSecurityGroup, group).finding(code, values{
			"task": p.first.Name(), "target": p.target, "port": p.target.Port,
			"groups": strings.Join(own.Groups, ", "), "group": group, "peer_group": peerGroup,
		})
		if remedy := managedRemedy(n, p, own, peer); remedy != "" {
			f.Remedy = remedy
			f.Command = ""
		}
		f.Calls = p.calls
		r.addFinding(f)
	}
	out := n.Permits(p.from, p.to, p.target.Port, inspect.Egress)
	in := n.Permits(p.to, p.from, p.target.Port, inspect.Ingress)
	if out == inspect.Blocked {
		blocked(finding.EgressRuleMissing, p.from, p.to)
	}
	if in == inspect.Blocked {
		blocked(finding.IngressRuleMissing, p.to, p.from)
	}
	switch min(out, in) {
	case inspect.Blocked:
	case inspect.ByPrefixList:
		r.aboutService(p.first).skip(finding.SkippedAsUndecidable, "whether %s can connect to %s depends on a prefix list",
			p.first.Name(), p.target)
	case inspect.Allowed:
		r.aboutService(p.first).ok("security groups let %s connect to %s", p.first.Name(), p.target)
	}
}

// managedPorts are those that the groups of managed servers open: the API, gRPC, and the port of proxies.
var managedPorts = []int{8501, 8503, 20000}

// managedRemedy returns the remedy if the rule that own lacks is one of the groups of managed servers, else "".
func managedRemedy(n *inspect.Network, p *groupPath, own, peer *inspect.NetworkInterface) string {
	ownGroup, ownManaged := n.ManagedGroup(own)
	peerGroup, peerManaged := n.ManagedGroup(peer)
	_, callerManaged := n.ManagedGroup(p.from)
	switch {
	case !ownManaged && !peerManaged || !slices.Contains(managedPorts, p.target.Port):
		return ""
	case !callerManaged:
		return "add the mesh's security group for tasks, the servers' output task_security_group, to " + p.first.Name() +
			". If its own group is in client_security_groups, terraform apply restores that rule"
	case p.target.Upstream.Name == "" && ownManaged != peerManaged: // these are other servers
		return ""
	case ownManaged != peerManaged:
		return "add the mesh's security group for tasks, the servers' output task_security_group, to " + p.target.Upstream.String()
	case ownGroup.IsOfCloudFormation() || p.target.Upstream.Name != "" && ownGroup.ID != peerGroup.ID: // nothing restores such a rule
		return ""
	}
	return "run terraform apply for the module control-plane, which owns that rule of " + ownGroup.ID + " and restores it. " +
		"A rule added by hand would make that apply fail"
}

// groupsForRule prefers a group that both ends have, since one rule in the mesh's group repairs the calls of all services.
func groupsForRule(n *inspect.Network, own, peer *inspect.NetworkInterface, port int) (group, peerGroup string) {
	// The mesh's group opens just this port to itself in both directions, so the remaining rule tells it from a team's shared group.
	for _, rule := range slices.Concat(n.Rules(own, inspect.Ingress), n.Rules(own, inspect.Egress)) {
		if rule.From == port && rule.To == port && rule.Peer == rule.Group && slices.Contains(peer.Groups, rule.Group) {
			return rule.Group, rule.Group
		}
	}

	ownGroup, ownManaged := n.ManagedGroup(own)
	if managed, ok := n.ManagedGroup(peer); ok && ownManaged {
		return ownGroup.ID, managed.ID
	}

	// Most tools append the mesh's group to a service's own, but Terraform keeps no order.
	for _, id := range slices.Backward(own.Groups) {
		if slices.Contains(peer.Groups, id) {
			return id, id
		}
	}
	return own.Groups[0], peer.Groups[0]
}
