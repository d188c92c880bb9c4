package configentry

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// ChainKinds are the kinds of entries that define a discovery chain.
var ChainKinds = []Kind{KindServiceRouter, KindServiceSplitter, KindServiceResolver}

// NamedAfterService reports whether entries of a kind have the name of a service.
func NamedAfterService(k Kind) bool {
	return k == KindServiceDefaults || k == KindServiceIntentions || slices.Contains(ChainKinds, k)
}

// HasVirtualIP reports whether e gives a service a virtual IP, with or without a proxy.
func (e *Entry) HasVirtualIP() bool {
	return slices.Contains(ChainKinds, e.Kind) || e.ServiceDefaults != nil && e.ServiceDefaults.Destination != nil
}

// Referenced returns the service that an entry of s refers to. Empty parts are those of s, except the namespace in
// another partition, which is "default".
func (s Service) Referenced(name, namespace, partition string) Service {
	if partition = strings.ToLower(partition); partition != "" && partition != s.Partition {
		s.Scope = tenancy.Scope{Partition: partition, Namespace: tenancy.DefaultName}
	}
	s.Name, s.Namespace = tenancy.Fold(cmp.Or(name, s.Name)), cmp.Or(strings.ToLower(namespace), s.Namespace)
	return s
}

// References returns the services in e's routes, splits, redirects and failovers. Their entries are part of the same
// discovery chain.
func (e *Entry) References() (all []Service) {
	own := Service{Name: e.Name, Scope: e.Scope}
	add := func(name, namespace, partition string) { all = append(all, own.Referenced(name, namespace, partition)) }
	switch {
	case e.ServiceRouter != nil:
		for i := range e.ServiceRouter.Routes {
			if d := e.ServiceRouter.Routes[i].Destination; d != nil {
				add(d.Service, d.Namespace, d.Partition)
			}
		}
	case e.ServiceSplitter != nil:
		for _, s := range e.ServiceSplitter.Splits {
			add(s.Service, s.Namespace, s.Partition)
		}
	case e.ServiceResolver != nil:
		r := e.ServiceResolver
		if r.Redirect != nil && r.Redirect.Peer == "" {
			add(r.Redirect.Service, r.Redirect.Namespace, r.Redirect.Partition)
		}
		for _, f := range r.Failover {
			add(f.Service, f.Namespace, "")
			for _, t := range f.Targets {
				if t.Peer == "" {
					add(t.Service, t.Namespace, t.Partition)
				}
			}
		}
	}
	return all
}
