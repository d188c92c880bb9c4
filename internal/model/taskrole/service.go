package taskrole

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Service is what a listed role may log in as.
type Service struct {
	Name      string
	Namespace string // "" for the default one
	Gateway   string // the kind; "" for other services
}

var (
	gatewayKinds = []string{"api-gateway", "ingress-gateway", "mesh-gateway", "terminating-gateway"}
	serviceName  = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]*[a-z0-9])?$`)
)

// NewService returns a service in the form in which it can be compared with listed ones.
func NewService(name, namespace, gateway string) Service {
	s := Service{Name: authmethod.LowerASCII(name), Namespace: authmethod.LowerASCII(namespace), Gateway: gateway}
	if s.Namespace == tenancy.DefaultName {
		s.Namespace = ""
	}
	return s
}

// parseService parses [KIND:]service[.namespace], in any case.
func parseService(text string) (Service, error) {
	kind, rest, isGateway := strings.Cut(authmethod.LowerASCII(text), ":")
	if !isGateway {
		kind, rest = "", kind
	}
	name, namespace, hasNamespace := strings.Cut(rest, ".")
	switch {
	case isGateway && !slices.Contains(gatewayKinds, kind):
		return Service{}, fmt.Errorf("%q: a colon must follow the kind of a gateway: %s", text, strings.Join(gatewayKinds, ", "))
	case len(name) > 256 || !serviceName.MatchString(name):
		return Service{}, fmt.Errorf("%q is not service or service.namespace: a service has letters, digits, and inner - and _", text)
	case hasNamespace && tenancy.ValidateNamespace(namespace) != nil:
		return Service{}, fmt.Errorf("%q is not service.namespace: a namespace has at most 63 letters, digits and inner -", text)
	}
	return NewService(name, namespace, kind), nil
}

// String returns the service as it is listed.
func (s Service) String() string {
	return strings.Trim(s.Gateway+":"+s.Name+"."+s.Namespace, ":.")
}

// Tags returns the tags that binding rules see instead of the role's own.
func (s Service) Tags() map[string]string {
	return map[string]string{TagServiceName: s.Name, TagNamespace: s.Namespace, TagGatewayKind: s.Gateway}
}
