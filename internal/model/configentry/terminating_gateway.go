package configentry

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// TerminatingGateway lists the services outside the mesh that are reachable through the terminating gateways with its
// name.
type TerminatingGateway struct {
	Services []LinkedService `json:",omitempty"`
}

// LinkedService is a linked service, or with the name "*" all services of a namespace without an own link. Files are on
// the gateway's machine.
type LinkedService struct {
	Name                   string `json:",omitempty"`
	Namespace              string `json:",omitempty"` // "" is the entry's
	CAFile                 string `json:",omitempty"` // if set, the gateway uses TLS to the service
	CertFile               string `json:",omitempty"`
	KeyFile                string `json:",omitempty"`
	SNI                    string `json:",omitempty"`
	DisableAutoHostRewrite bool   `json:",omitempty"`
}

func (g *TerminatingGateway) normalize(*Entry) {}

func (g *TerminatingGateway) check(e *Entry, wrong *problems) {
	if e.Name == "" || e.Name == tenancy.Wildcard {
		wrong.add("terminating-gateway name must be the name of a gateway's service")
	}
	seen := map[Service]bool{}
	for i := range g.Services {
		s, at := &g.Services[i], fmt.Sprintf("Services[%d]", i)
		if s.Name == "" {
			wrong.add("%s: Name is required", at)
		}
		if strings.EqualFold(s.Namespace, tenancy.Wildcard) {
			wrong.add("%s: a wildcard is no Namespace", at)
		}
		to := s.Service(e.Scope).lowerName()
		if seen[to] {
			wrong.add("service %q in namespace %q is there twice", s.Name, to.Namespace)
		}
		seen[to] = true
		if (s.CertFile == "") != (s.KeyFile == "") || s.CertFile != "" && s.CAFile == "" {
			wrong.add("service %q must have a CertFile, CAFile, and KeyFile specified for mutual TLS, or a CAFile alone", s.Name)
		}
	}
}

// Service returns the linked service. home is the scope of the entry.
func (s *LinkedService) Service(home tenancy.Scope) Service {
	return Service{Name: s.Name, Scope: tenancy.Scope{Partition: home.Partition, Namespace: cmp.Or(strings.ToLower(s.Namespace), home.Namespace)}}
}
