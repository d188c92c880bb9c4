package frame

import (
	"cmp"
	"strings"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Service returns the service with these names. An empty partition or namespace is the default one.
func Service(partition, namespace, name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Scope{
		Partition: cmp.Or(tenancy.Fold(partition), tenancy.DefaultName), Namespace: cmp.Or(tenancy.Fold(namespace), tenancy.DefaultName),
	}}
}

// PageService returns a service in the partition and namespace of the page.
func (r *Request) PageService(name string) configentry.Service {
	return Service(r.Partition(), r.Namespace(), name)
}

// FullName returns partition/namespace/service, or peer:name/namespace/service.
func FullName(s configentry.Service) string {
	if s.Peer != "" {
		return intention.Origin{Peer: s.Peer}.Join(s.Namespace + "/" + s.Name)
	}
	return s.Partition + "/" + s.Namespace + "/" + s.Name
}

// ParseFullName parses a FullName. The name of the service may contain slashes.
func ParseFullName(full string) (s configentry.Service, ok bool) {
	parts := strings.SplitN(full, "/", 3)
	if len(parts) != 3 || parts[2] == "" {
		return s, false
	}
	origin, _ := intention.CutOrigin(full)
	if origin.Peer != "" {
		parts[0] = ""
	}
	s = configentry.Service{Name: parts[2], Scope: tenancy.Scope{Partition: parts[0], Namespace: parts[1]}, Peer: origin.Peer}
	return s, origin.Group == ""
}

// ShortName returns the name of a service on this page, which ParseService reads as the same service. It has the partition if the page
// shows another one, and the namespace unless both are in the default one.
func (r *Request) ShortName(s configentry.Service) string {
	name := s.Name
	switch {
	case s.Peer == "" && s.Partition != r.Partition():
		name = FullName(s)
	case s.Namespace != tenancy.DefaultName, s.Peer == "" && r.Namespace() != tenancy.DefaultName:
		name = s.Namespace + "/" + name
	}
	return intention.Origin{Peer: s.Peer}.Label(name)
}

// ParseService parses service, namespace/service or partition/namespace/service. Missing parts are those of the page.
func (r *Request) ParseService(text string) configentry.Service {
	parts := strings.Split(text, "/")
	partition, namespace := r.Partition(), r.Namespace()
	if len(parts) > 1 {
		namespace = parts[len(parts)-2]
	}
	if len(parts) > 2 {
		partition = strings.Join(parts[:len(parts)-2], "/") // the API refuses a partition with a slash
	}
	return Service(partition, namespace, parts[len(parts)-1])
}
