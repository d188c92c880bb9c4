package importecs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// claim is a name at which callers reach an ECS service today. Unlike an alias, it is known without the task definition.
type claim struct {
	host   string
	number int    // 0 for Cloud Map, whose names have no port
	scope  string // the namespace of Service Connect as the service states it, or the ARN of the service in Cloud Map
}

func (c claim) address() string {
	if c.number == 0 {
		return c.host
	}
	return fmt.Sprint(c.host, ":", c.number)
}

func canonicalHost(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

func (in *input) claims(ecs *ecsService) (claims []claim) {
	if config := ecs.connect(); config != nil {
		namespace := in.connectNamespace(ecs, config)
		for _, endpoint := range config.Services {
			for _, a := range endpoint.ClientAliases {
				host := cmp.Or(a.DNSName, cmp.Or(endpoint.DiscoveryName, endpoint.PortName)+"."+namespace)
				claims = append(claims, claim{canonicalHost(host), a.Port, cmp.Or(config.Namespace, namespace)})
			}
		}
	}
	for _, r := range ecs.ServiceRegistries {
		registered := in.cloudMap.Service(r.RegistryARN)
		if registered == nil || len(registered.DNSConfig.DNSRecords) == 0 {
			continue
		}
		if namespace := in.cloudMap.Namespace(registered.Namespace()); namespace != nil {
			claims = append(claims, claim{host: canonicalHost(registered.Name + "." + namespace.Name), scope: r.RegistryARN})
		}
	}
	return claims
}

// serves reports whether the name table would lead the calls of c to s.
func (s *service) serves(c claim) bool {
	return slices.ContainsFunc(s.aliases, func(a alias) bool { return a.host == c.host && (c.number == 0 || a.number == c.number) })
}

// strandedServices returns, by host name, the services that would lose calls if the table had that name.
func (m *move) strandedServices() map[string][]string {
	stranded, scopes := map[string][]string{}, map[string]bool{}
	for _, s := range m.services {
		for _, c := range s.claims {
			if scopes[c.scope] = true; !s.serves(c) {
				stranded[c.host] = append(stranded[c.host], s.label)
			}
		}
	}
	for _, s := range m.unselected {
		for _, c := range s.claims {
			if scopes[c.scope] { // another environment can have the same names
				stranded[c.host] = append(stranded[c.host], s.ecs.clusterName()+"/"+s.label)
			}
		}
	}
	return stranded
}
