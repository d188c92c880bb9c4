package servicesfile

import (
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Remainder returns what a directory has to add to the file, whose services are in scope, in order to describe the normalized entry e. That
// is e itself if the file yields none of it, and nil if it yields all. f can be nil. wildcards are the directory's intentions for *.
func (f *File) Remainder(e *configentry.Entry, scope tenancy.Scope, wildcards []Written) *configentry.Entry {
	if f == nil || e.Scope != e.Kind.ScopeFor(scope) {
		return e
	}
	rest := new(e.WithoutWritten())
	var changed, empty bool
	switch s := f.byName[tenancy.Fold(e.Name)]; {
	case e.Kind == configentry.KindProxyDefaults:
		rest.ProxyDefaults = f.restOfTable(e.ProxyDefaults, scope)
		changed, empty = len(rest.ProxyDefaults.Names) < len(e.ProxyDefaults.Names), isEmpty(rest.ProxyDefaults)
	case e.Kind == configentry.KindServiceDefaults && s != nil && s.Protocol != "":
		rest.ServiceDefaults = s.restOfDefaults(e.ServiceDefaults)
		changed = rest.ServiceDefaults.Protocol != e.ServiceDefaults.Protocol || len(rest.ServiceDefaults.Ports) < len(e.ServiceDefaults.Ports)
		empty = isEmpty(rest.ServiceDefaults)
	case e.Kind == configentry.KindServiceIntentions && s != nil:
		rest.ServiceIntentions = f.restOfIntentions(s, e, wildcards)
		changed, empty = len(rest.ServiceIntentions.Sources) < len(e.ServiceIntentions.Sources), isEmpty(rest.ServiceIntentions)
	}

	_, hasOwner := e.Meta[configentry.OwnerKey]
	switch {
	case empty && (len(e.Meta) == 0 || len(e.Meta) == 1 && hasOwner):
		return nil
	case changed:
		return rest
	}
	return e
}

// isEmpty reports whether a struct has only zero values, and empty lists and maps.
func isEmpty(content any) bool {
	for _, field := range reflect.ValueOf(content).Elem().Fields() {
		if kind := field.Kind(); !field.IsZero() && (kind != reflect.Slice && kind != reflect.Map || field.Len() > 0) {
			return false
		}
	}
	return true
}

// restOfTable keeps all names of a host if one differs from the file's, since a written host replaces all its ports.
func (f *File) restOfTable(defaults *configentry.ProxyDefaults, scope tenancy.Scope) *configentry.ProxyDefaults {
	hosts, yielded := byHost(defaults.Names), map[string]bool{}
	for _, s := range f.Services {
		for _, host := range s.hostNames() {
			lacks := func(name configentry.Name) bool { return !slices.Contains(hosts[host], name) }
			yielded[host] = len(hosts[host]) == len(s.Ports) && !slices.ContainsFunc(s.names(host, scope), lacks)
		}
	}
	rest := cloned(defaults)
	rest.Names = slices.DeleteFunc(slices.Clone(rest.Names), func(name configentry.Name) bool { return yielded[name.Name] })
	return rest
}

func (s *Service) restOfDefaults(defaults *configentry.ServiceDefaults) *configentry.ServiceDefaults {
	rest := cloned(defaults)
	if rest.Protocol == s.Protocol {
		rest.Protocol = ""
	}
	rest.Ports = slices.DeleteFunc(slices.Clone(rest.Ports), func(stored configentry.PortDefaults) bool {
		return slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Name == stored.Name && p.Protocol == stored.Protocol })
	})
	return rest
}

// restOfIntentions keeps a caller's source if another one would override the call without it.
func (f *File) restOfIntentions(s *Service, e *configentry.Entry, wildcards []Written) *configentry.ServiceIntentions {
	isCall := func(source configentry.Source) bool {
		caller := f.byName[source.Name]
		return caller != nil && slices.Contains(caller.Calls, s.Name) && source.Service().Scope == e.Scope &&
			source.Action == configentry.Allow && source.Peer+source.SamenessGroup+source.Description == ""
	}
	others := cloned(e.ServiceIntentions)
	others.Sources = slices.DeleteFunc(slices.Clone(others.Sources), isCall)
	deciding := []Written{{Entry: &configentry.Entry{ServiceIntentions: others}}}
	for _, w := range wildcards {
		if w.Destination().Covers(e.Destination()) {
			deciding = append(deciding, w)
		}
	}

	rest := cloned(e.ServiceIntentions)
	rest.Sources = slices.DeleteFunc(slices.Clone(rest.Sources), func(source configentry.Source) bool {
		if !isCall(source) {
			return false
		}
		other, _ := overriding(deciding, source.Service())
		return other == nil
	})
	return rest
}
