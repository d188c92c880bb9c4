package catalog

import (
	"math"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// ServicePort is a named port of a service with several ports.
type ServicePort struct {
	Name    string
	Port    int
	Default bool // equals the Port of the service
}

// DefaultPort returns the default port, 0 if there is none.
func DefaultPort(all []ServicePort) int {
	for _, p := range all {
		if p.Default {
			return p.Port
		}
	}
	return 0
}

// checkPorts returns errs.Invalid for invalid Ports, or Ports that contradict Port.
func (s *Service) checkPorts() error {
	if err := s.Proxy.checkPorts(); err != nil {
		return err
	}
	if len(s.Ports) == 0 {
		return nil
	}
	seen, defaults := map[string]bool{}, 0
	for _, p := range s.Ports {
		name := strings.ToLower(p.Name)
		switch {
		case strings.TrimSpace(name) == "":
			return errs.New(errs.Invalid, "Ports.Name cannot be empty")
		case p.Port < 1 || p.Port > math.MaxUint16:
			return errs.Errorf(errs.Invalid, "Ports.Port must be from 1 to %d (port name %q)", math.MaxUint16, p.Name)
		case seen[name]:
			return errs.Errorf(errs.Invalid, "Ports.Name %q must be unique", p.Name)
		}
		seen[name] = true
		if p.Default {
			defaults++
		}
	}
	switch {
	case defaults != 1:
		return errs.Errorf(errs.Invalid, "exactly one of the Ports must be marked as Default, found %d", defaults)
	case s.Kind != KindTypical:
		return errs.Errorf(errs.Invalid, "Ports is not supported for kind %s: use Port", s.Kind)
	case s.Port != DefaultPort(s.Ports):
		return errs.New(errs.Invalid, "Port and Ports cannot be used together: mark one of the Ports as Default")
	}
	return nil
}

// MaxProxyPorts limits the named ports of a sidecar. Each has a filter chain and a cluster in Envoy.
const MaxProxyPorts = 32

func (p *Proxy) checkPorts() error {
	for i, u := range p.Upstreams {
		if u.DestinationPort == "" {
			continue
		}
		if err := envoyconfig.CheckPortName(u.DestinationPort); err != nil {
			return errs.Errorf(errs.Invalid, "Proxy.Upstreams[%d].DestinationPort: %w", i, err)
		}
		if u.DestinationPeer != "" || u.DestinationType == "prepared_query" || u.LocalBindPort == 0 && u.LocalBindSocketPath == "" {
			return errs.Errorf(errs.Invalid,
				"Proxy.Upstreams[%d].DestinationPort cannot be used with a peer or a prepared query. "+
					"It also requires LocalBindPort or LocalBindSocketPath", i)
		}
	}
	if len(p.LocalServicePorts) > MaxProxyPorts {
		return errs.Errorf(errs.Invalid, "Proxy.LocalServicePorts has %d ports: the limit is %d", len(p.LocalServicePorts), MaxProxyPorts)
	}
	for i, port := range p.LocalServicePorts {
		switch err := envoyconfig.CheckPortName(port.Name); {
		case err != nil:
			return errs.Errorf(errs.Invalid, "Proxy.LocalServicePorts[%d].Name: %w", i, err)
		case slices.ContainsFunc(p.LocalServicePorts[:i], func(o ServicePort) bool { return strings.EqualFold(o.Name, port.Name) }):
			return errs.Errorf(errs.Invalid, "Proxy.LocalServicePorts[%d].Name %q must be unique", i, port.Name)
		case port.Port < 1 || port.Port > math.MaxUint16:
			return errs.Errorf(errs.Invalid, "Proxy.LocalServicePorts[%d].Port must be from 1 to %d", i, math.MaxUint16)
		case port.Default && port.Port != p.LocalServicePort:
			return errs.Errorf(errs.Invalid, "Proxy.LocalServicePorts[%d] is the default, so its Port must equal LocalServicePort", i)
		}
	}
	return nil
}
