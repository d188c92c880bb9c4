package proxyapi

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// SourceWarnings implements configapi.SourceWarnings. It reports the services whose proxies no longer call them from localhost, and that
// may depend on X-Forwarded-Proto. That changes only calls through the proxy: a load balancer's own calls keep their address, but not
// those that a gateway or another service forwards.
func (a *API) SourceWarnings(before, after *state.Tx, w *arrival.World, entries []configapi.EntryName) (
	all []configentry.TxnMessage, err error,
) {
	seen := map[configentry.Service]bool{}
	for op, e := range entries {
		for _, service := range servicesWithDefaults(w, e) {
			if seen[service] {
				continue
			}
			seen[service] = true

			text, err := a.sourceWarning(before, after, w, service)
			if err != nil {
				return nil, err
			}
			if text != "" {
				all = append(all, configentry.TxnMessage{OpIndex: op, What: text})
			}
		}
	}
	return all, nil
}

// servicesWithDefaults returns the services whose LocalSource an entry can set. For proxy-defaults they are those with a known caller.
func servicesWithDefaults(w *arrival.World, e configapi.EntryName) (all []configentry.Service) {
	service := e.Service.Folded()
	if e.Kind == configentry.KindServiceDefaults {
		return []configentry.Service{service}
	}
	if e.Kind != configentry.KindProxyDefaults {
		return nil
	}
	for _, p := range w.Expected() {
		if p.Destination.Partition == service.Partition && w.ReadsPair(p) {
			all = append(all, p.Destination)
		}
	}
	return all
}

// sourceWarning returns the warning for a service, or "".
func (a *API) sourceWarning(before, after *state.Tx, w *arrival.World, service configentry.Service) (string, error) {
	if switches, err := switchesSource(before, after, service); err != nil || !switches {
		return "", err
	}
	exposure, err := a.describeExposure(after, w, service)
	if err != nil || exposure == "" {
		return "", err
	}
	return fmt.Sprintf("LocalSource: calls through the mesh will reach %s from its task's address instead of 127.0.0.1, and %s. "+
		"If the application trusts X-Forwarded-Proto only from 127.0.0.1, as gunicorn does, it will take forwarded HTTPS requests "+
		"for HTTP, unless it also trusts its task's address, as with FORWARDED_ALLOW_IPS", service, exposure), nil
}

// switchesSource reports whether the change gives a source address to a proxy of the service that has none today.
func switchesSource(before, after *state.Tx, service configentry.Service) (bool, error) {
	sidecars, err := after.ConnectInstances(nil, service.Scope, service.Name)
	if err != nil {
		return false, err
	}
	for _, sidecar := range sidecars {
		had, beforeErr := hasLocalSource(before, sidecar.Service)
		has, afterErr := hasLocalSource(after, sidecar.Service)
		if err := cmp.Or(beforeErr, afterErr); err != nil || has && !had {
			return err == nil, err
		}
	}
	return false, nil
}

func hasLocalSource(tx *state.Tx, sidecar catalog.Service) (bool, error) {
	entries := func(kind configentry.Kind, scope tenancy.Scope, name string) (*configentry.Entry, error) {
		e, _, err := tx.ConfigEntry(nil, kind, scope, name)
		return cmp.Or(e, &configentry.Entry{}), err
	}
	merged, err := proxycfg.WithDefaults(sidecar, entries, func(configentry.Service) bool { return false })
	return proxycfg.LocalSourceOf(&merged).IsValid(), err
}

// describeExposure returns why a service may get requests with a load balancer's X-Forwarded-Proto, or "".
func (a *API) describeExposure(tx *state.Tx, w *arrival.World, service configentry.Service) (string, error) {
	var forwarders []string
	for _, p := range w.Expected() {
		if p.Destination != service || !w.ReadsPair(p) {
			continue
		}
		if forwards, err := a.isAtEdge(tx, p.Source); err != nil {
			return "", err
		} else if forwards {
			forwarders = append(forwarders, p.Source.String())
		}
	}
	if len(forwarders) > 0 {
		return plural.List(forwarders, 10) + " may forward a load balancer's requests to it", nil
	}
	balanced, err := a.isAtEdge(tx, service)
	if !balanced {
		return "", err
	}
	return "it is behind a load balancer, whose own calls do not change", err
}

// isAtEdge reports whether a service is an API or ingress gateway, or is behind a load balancer.
func (a *API) isAtEdge(tx *state.Tx, service configentry.Service) (bool, error) {
	name, err := tx.ServiceName(service.Scope, service.Name)
	if err != nil {
		return false, err
	}
	if name != nil && (name.Kind == catalog.KindAPIGateway || name.Kind == catalog.KindIngressGateway) {
		return true, nil
	}
	defaults, _, err := tx.ConfigEntry(nil, configentry.KindServiceDefaults, service.Scope, service.Name)
	if err != nil {
		return false, err
	}
	if defaults != nil && defaults.Meta[loadbalancer.ImportedKey] == "true" {
		return true, nil
	}
	sidecars, err := tx.ConnectInstances(nil, service.Scope, service.Name)
	return slices.ContainsFunc(sidecars, func(i *catalog.Instance) bool {
		return i.Meta[deployment.MetaLoadBalancerPort] != "" || len(a.LoadBalancers.Ports(i)) > 0
	}), err
}
