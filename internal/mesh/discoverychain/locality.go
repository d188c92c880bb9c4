package discoverychain

import "github.com/lictor/lictor/internal/model/configentry"

// setLocality sets whether calls to a target prefer near instances. For a target in another cluster the exporter decides.
func (c *compiler) setLocality(t *Target) (err error) {
	if t.Peer == "" {
		t.PrioritizeByLocality, err = configentry.LocalityPriority(c.find, configentry.Service{Name: t.Service, Scope: t.Scope()})
	}
	return err
}

// failoverPolicy returns the policy of a target's failover, from proxy-defaults if it has none. A sameness group has its own
// order.
func (c *compiler) failoverPolicy(t *Target, f *configentry.ServiceFailover) (*configentry.FailoverPolicy, error) {
	if f.Policy != nil || f.SamenessGroup != "" {
		return f.Policy, nil
	}
	all, err := c.find(configentry.KindProxyDefaults, t.Scope(), configentry.GlobalName)
	if all == nil {
		return nil, err
	}
	return all.ProxyDefaults.FailoverPolicy, err
}
