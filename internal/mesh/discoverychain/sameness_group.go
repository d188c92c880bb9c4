package discoverychain

import (
	"cmp"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
)

// group returns a sameness group of a partition, nil if it does not exist.
func (c *compiler) group(of *Target, name string) (*configentry.SamenessGroup, error) {
	e, err := c.find(configentry.KindSamenessGroup, of.Scope(), name)
	if err != nil || e == nil {
		return nil, err
	}
	return e.SamenessGroup, nil
}

// applyDefaultGroup returns the targets for requests to t, whose service has the resolver e or none: t itself, or the
// members of the partition's default group if the service has no failover of its own.
func (c *compiler) applyDefaultGroup(t *Target, e *configentry.ServiceResolver) ([]*Target, error) {
	if c.DefaultGroup == nil || c.WithoutGroups || failoverOf(t, e) != nil {
		return []*Target{t}, nil
	}
	c.out.Default = false
	return c.memberTargets(c.Partition, t, e, c.DefaultGroup)
}

// memberTargets returns t and the same service in the other members of g, a group of a partition, in their order. It
// returns t alone if redirects lead out of that partition. e is the resolver of t. Members where the service has another protocol, or not the subset, are left out: the chain of a
// service must not depend on what other partitions write.
func (c *compiler) memberTargets(partition string, t *Target, e *configentry.ServiceResolver, g *configentry.SamenessGroup) (all []*Target, err error) {
	if t.Peer != "" || t.Partition != partition || t.Datacenter != c.Datacenter {
		return []*Target{t}, nil
	}
	for _, m := range g.InOrder(partition) {
		if m.Partition == t.Partition {
			all = append(all, t)
			continue
		}
		to := &Target{Service: t.Service, Namespace: t.Namespace, Partition: cmp.Or(m.Partition, t.Partition), Peer: m.Peer}
		if m.Peer == "" {
			to.Datacenter = c.Datacenter
			if e == nil || t.ServiceSubset != e.DefaultSubset { // each partition has its own default
				to.ServiceSubset = t.ServiceSubset
			}
		}
		to, err := c.instancesOf(to)
		if errs.KindOf(err) == errs.Invalid {
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, to)
	}
	return all, nil
}

// instancesOf returns the target of t after redirects, except those to a sameness group.
func (c *compiler) instancesOf(t *Target) (*Target, error) {
	all, _, err := c.followRedirects(t, false)
	if err != nil {
		return nil, err
	}
	return all[0], c.checkProtocol(all[0])
}
