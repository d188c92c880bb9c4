package proxycfg

import "github.com/lictor/lictor/internal/model/configentry"

// LinkedService is a service outside the mesh, represented by a terminating gateway. The gateway uses the service's
// certificate and applies the intentions for the service.
type LinkedService struct {
	Upstream      // with the addresses of the service; an Endpoint may have a hostname
	Rules         // for callers of the service
	Leaf     Leaf // of the service
	Denied   bool // the gateway's token has no permission for the service: there is no leaf
	// NameOfSubset is set for a service such as v1.api, if the service api has a subset v1.
	NameOfSubset bool `json:",omitempty"`
	TLS          configentry.LinkedService
}

// Service returns the name and scope of the service.
func (l *LinkedService) Service() configentry.Service {
	return configentry.Service{Name: l.DestinationName, Scope: l.Scope}
}
