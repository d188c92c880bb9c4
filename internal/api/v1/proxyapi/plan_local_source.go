package proxyapi

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
)

// localSourceWarnings reports the services that get LocalSource, and may depend on X-Forwarded-Proto. The setting changes only calls
// through the proxy: a load balancer's own calls keep their address, but not those that a gateway or another service forwards.
func (plan *callPlan) localSourceWarnings(pairs map[pair]evidence, targets *loadbalancer.Targets) (
	all []configentry.TxnMessage, err error,
) {
	s := plan.after
	for op, e := range plan.entries {
		if e.Kind != configentry.KindServiceDefaults {
			continue
		}
		service := e.Service.Folded()
		if switches, err := plan.switchesSource(service); err != nil {
			return nil, err
		} else if !switches {
			continue
		}
		exposure, err := s.describeExposure(service, pairs, targets)
		if err != nil {
			return nil, err
		}
		if exposure == "" {
			continue
		}
		text := fmt.Sprintf("LocalSource: calls through the mesh will reach %s from its task's address instead of 127.0.0.1, and %s. "+
			"If the application trusts X-Forwarded-Proto only from 127.0.0.1, as gunicorn does, it will take forwarded HTTPS requests "+
			"for HTTP, unless it also trusts its task's address, as with FORWARDED_ALLOW_IPS", service, exposure)
		all = append(all, configentry.TxnMessage{OpIndex: op, What: text})
	}
	return all, nil
}

// switchesSource reports whether the change gives LocalSource to a service whose proxies call it from 127.0.0.1 today.
func (plan *callPlan) switchesSource(service configentry.Service) (bool, error) {
	had, err := plan.before.hasLocalSource(service)
	if err != nil || had {
		return false, err
	}
	has, err := plan.after.hasLocalSource(service)
	if err != nil || !has {
		return false, err
	}
	sidecars, err := plan.after.tx.ConnectInstances(nil, service.Scope, service.Name)
	return len(sidecars) > 0, err
}

func (s *survey) hasLocalSource(service configentry.Service) (bool, error) {
	e, err := s.view.Entry(configentry.KindServiceDefaults, service.Scope, service.Name)
	return e.ServiceDefaults != nil && e.ServiceDefaults.LocalSource == configentry.SourceInstance, err
}

// describeExposure returns why a service may get requests with a load balancer's X-Forwarded-Proto, or "".
func (s *survey) describeExposure(service configentry.Service, pairs map[pair]evidence, targets *loadbalancer.Targets) (string, error) {
	var forwarders []string
	for _, p := range slices.SortedFunc(maps.Keys(pairs), pair.compare) {
		if p.destination != service || !s.mayReadPair(p) {
			continue
		}
		if forwards, err := s.isAtEdge(p.source, targets); err != nil {
			return "", err
		} else if forwards {
			forwarders = append(forwarders, p.source.String())
		}
	}
	if len(forwarders) > 0 {
		return listOf(forwarders) + " may forward a load balancer's requests to it", nil
	}
	balanced, err := s.isAtEdge(service, targets)
	if !balanced {
		return "", err
	}
	return "it is behind a load balancer, whose own calls do not change", err
}

// isAtEdge reports whether a service is an API or ingress gateway, or is behind a load balancer.
func (s *survey) isAtEdge(service configentry.Service, targets *loadbalancer.Targets) (bool, error) {
	name, err := s.tx.ServiceName(service.Scope, service.Name)
	if err != nil {
		return false, err
	}
	if name != nil && (name.Kind == catalog.KindAPIGateway || name.Kind == catalog.KindIngressGateway) {
		return true, nil
	}
	defaults, err := s.view.Entry(configentry.KindServiceDefaults, service.Scope, service.Name)
	if err != nil {
		return false, err
	}
	if defaults.Meta[loadbalancer.ImportedKey] == "true" {
		return true, nil
	}
	sidecars, err := s.tx.ConnectInstances(nil, service.Scope, service.Name)
	return slices.ContainsFunc(sidecars, func(i *catalog.Instance) bool {
		return i.Meta[deployment.MetaLoadBalancerPort] != "" || len(targets.Ports(i)) > 0
	}), err
}
