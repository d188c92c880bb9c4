package configentry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// ExportedServices makes services of a partition available to other partitions and to peer clusters. `Name` is the name of the
// partition, such as `default`.
//
// An export allows no call: the intentions of the exporting partition still decide. Tokens of a consuming partition can find the
// instances with `?partition=` if they may write some service, or read all services and nodes, in their own partition. `GET
// /v1/exported-services` lists the exports with wildcards resolved.
type ExportedServices struct {
	// The exported services. For calls between partitions through a mesh gateway, export the gateway too.
	Services []ExportedService `json:",omitempty"`
}

// ExportedService is an exported service, or with the name "*" all services of a namespace.
type ExportedService struct {
	// The name of the service, or `*` for all services of the namespace. `*` excludes the servers' own service `consul`. Required.
	Name string
	// The service's namespace, or `*` together with the name `*`. Default: `default`.
	Namespace string `json:",omitempty"`
	// Who may use the service: at least one. Wildcards are refused.
	Consumers []Consumer `json:",omitempty"`
}

// Consumer may use an exported service: exactly one field is set.
type Consumer struct {
	// Another partition of this cluster. Set exactly one of the three fields.
	Partition string `json:",omitempty"`
	// A peer cluster.
	Peer string `json:",omitempty"`
	// All members of this sameness group.
	SamenessGroup string `json:",omitempty"`
}

func (x *ExportedServices) normalize(e *Entry) {
	e.Name = strings.ToLower(e.Name)
	for i := range x.Services {
		s := &x.Services[i]
		s.Namespace = strings.ToLower(s.Namespace)
		if s.Namespace == "" {
			s.Namespace = tenancy.DefaultName
		}
		for j := range s.Consumers {
			s.Consumers[j].Partition = strings.ToLower(s.Consumers[j].Partition)
		}
	}
}

func (x *ExportedServices) check(e *Entry, wrong *problems) {
	if e.Name == "" {
		wrong.add("Name is required")
	} else if e.Name != e.Partition {
		wrong.add("exported-services name must be the name of its partition, %q, not %q", e.Partition, e.Name)
	}
	for i, s := range x.Services {
		at := fmt.Sprintf("Services[%d]", i)
		if s.Name == "" {
			wrong.add("%s: service name cannot be empty", at)
		}
		if s.Namespace == tenancy.Wildcard && s.Name != tenancy.Wildcard {
			wrong.add("%s: Name must be \"*\" if Namespace is \"*\"", at)
		}
		if len(s.Consumers) == 0 {
			wrong.add("%s: must have at least one consumer", at)
		}
		for j, c := range s.Consumers {
			c.check(fmt.Sprintf("%s.Consumers[%d]", at, j), e.Partition, wrong)
		}
	}
}

func (c Consumer) check(at, own string, wrong *problems) {
	if c.Partition != tenancy.Wildcard {
		wrong.partition(at, c.Partition)
	}
	given := 0
	for _, name := range []string{c.Partition, c.Peer, c.SamenessGroup} {
		if name != "" {
			given++
		}
		if name == tenancy.Wildcard {
			wrong.add("%s: exporting to all partitions or peers (wildcard) is not supported", at)
		}
	}
	switch {
	case given != 1:
		wrong.add("%s: must define exactly one of Peer, Partition, or SamenessGroup", at)
	case c.Partition != "" && c.Partition == own:
		wrong.add("%s: a service cannot be exported to its own partition", at)
	}
}

// Exports reports whether x exports a service of s to a partition.
func (x *ExportedServices) Exports(s tenancy.Scope, service, to string) bool {
	for i := range x.Services {
		e := &x.Services[i]
		if e.covers(s, service, true) && slices.ContainsFunc(e.Consumers, func(c Consumer) bool { return c.Partition == to }) {
			return true
		}
	}
	return false
}

// ExportsToPeer reports whether x exports a service of s, with or without instances, to another cluster. The servers' own
// service never is exported.
func (x *ExportedServices) ExportsToPeer(s tenancy.Scope, service string, hasInstances bool, peer string) bool {
	if tenancy.SameName(service, "consul") {
		return false
	}
	for i := range x.Services {
		if e := &x.Services[i]; e.covers(s, service, hasInstances) && e.HasPeer(peer) {
			return true
		}
	}
	return false
}

// HasPeer reports whether a peer is among the consumers.
func (e *ExportedService) HasPeer(peer string) bool {
	return slices.ContainsFunc(e.Consumers, func(c Consumer) bool { return c.Peer != "" && tenancy.SameName(c.Peer, peer) })
}

// covers reports whether e is about a service of s. "*" does not stand for the servers' own, nor for a name without
// instances: its router or resolver may lead to services that are not exported.
func (e *ExportedService) covers(s tenancy.Scope, service string, hasInstances bool) bool {
	if e.Namespace != tenancy.Wildcard && e.Namespace != s.Namespace {
		return false
	}
	if e.Name == tenancy.Wildcard {
		return hasInstances && !tenancy.SameName(service, "consul")
	}
	return tenancy.SameName(e.Name, service)
}

// Export is an exported service with its consumers.
type Export struct {
	Service
	Consumers []Consumer // each once
}

// ResolveExports returns the services exported by x, of a partition, by name: the named services, and for wildcards the
// matching services in known, which have instances. As a method it would be linked into consul-ecs.
func ResolveExports(x *ExportedServices, partition string, known []Service) []Export {
	var all []Export
	positions := map[Service]int{} // in all, by name in lower case
	add := func(s Service, to []Consumer) {
		key := Service{Name: tenancy.Fold(s.Name), Scope: s.Scope}
		n, found := positions[key]
		if !found {
			n, positions[key] = len(all), len(all)
			all = append(all, Export{Service: s})
		}
		for _, c := range to {
			if !slices.Contains(all[n].Consumers, c) {
				all[n].Consumers = append(all[n].Consumers, c)
			}
		}
	}
	for i := range x.Services {
		e := &x.Services[i]
		if e.Name != tenancy.Wildcard {
			add(Service{Name: e.Name, Scope: tenancy.Scope{Partition: partition, Namespace: e.Namespace}}, e.Consumers)
			continue
		}
		for _, s := range known {
			if e.covers(s.Scope, s.Name, true) {
				add(s, e.Consumers)
			}
		}
	}
	slices.SortFunc(all, func(a, b Export) int { return a.Service.Compare(b.Service) })
	return all
}
