package proxyfeed

import (
	"maps"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// gatewayListeners adds the listeners of an ingress or API gateway, and the upstreams behind them.
func (v *View) gatewayListeners(s *proxycfg.Snapshot, k configentry.Kind) error {
	e, _, err := v.tx.ConfigEntry(v.ws, k, s.Proxy.Scope, s.Proxy.Service)
	if err != nil || e == nil {
		return err
	}
	entries := operation.ConfigEntries(v.tx, v.ws)
	if s.Ports, err = entries.Ports(e); err != nil {
		return err
	}
	if s.JWTProviders, _, err = v.tx.JWTProviders(v.ws, s.Proxy.Scope, gateway.RequiredJWTProviders(s.Ports)); err != nil {
		return err
	}
	called := gateway.DestinationServices(s.Ports)
	as := catalog.Service{Kind: s.Proxy.Kind, Service: s.Proxy.Service, Scope: s.Proxy.Scope}
	for _, to := range called {
		as.Proxy.Upstreams = append(as.Proxy.Upstreams, catalog.Upstream{
			DestinationName: to.Name, DestinationNamespace: to.Namespace, DestinationPartition: to.Partition,
		})
	}
	if as, err = proxycfg.WithDefaults(as, v.Entry, v.MayRead); err != nil {
		return err
	}
	s.Upstreams = make([]proxycfg.Upstream, len(called))
	for i := range called {
		u := &as.Proxy.Upstreams[i]
		if own := proxycfg.LimitConfig(called[i].Limits); len(own) > 0 {
			u.Config = maps.Clone(u.Config)
			if u.Config == nil {
				u.Config = map[string]any{}
			}
			maps.Copy(u.Config, own)
		}
		if s.Upstreams[i], err = v.Upstream(u, s.Proxy.Scope); err != nil {
			return err
		}
	}
	return nil
}
