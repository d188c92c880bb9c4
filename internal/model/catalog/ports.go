package catalog

import (
	"math"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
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
	for i, u := range s.Proxy.Upstreams {
		if u.DestinationPort != "" {
			return errs.Errorf(errs.Invalid, "Proxy.Upstreams[%d].DestinationPort is not served: in the mesh a service is called at its default port. "+
				"Register what listens at another one as a service of its own", i)
		}
	}
	if len(s.Proxy.LocalServicePorts) > 0 {
		return errs.New(errs.Invalid, "Proxy.LocalServicePorts is not served: a proxy leads to one port of its service, LocalServicePort")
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
			return errs.Errorf(errs.Invalid, "Ports.Port must be from 1 to %d: %q", math.MaxUint16, p.Name)
		case seen[name]:
			return errs.Errorf(errs.Invalid, "Ports.Name %q has to be unique", p.Name)
		}
		seen[name] = true
		if p.Default {
			defaults++
		}
	}
	switch {
	case defaults != 1:
		return errs.Errorf(errs.Invalid, "one of the Ports must be marked as Default, and not %d", defaults)
	case s.Kind != KindTypical:
		return errs.Errorf(errs.Invalid, "Ports are for services: a %s has one Port", s.Kind)
	case s.Port != DefaultPort(s.Ports):
		return errs.New(errs.Invalid, "Port and Ports cannot be used together: mark one of the Ports as Default")
	}
	return nil
}
