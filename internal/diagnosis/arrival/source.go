package arrival

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// Source is a service as a caller. Its Tasks are its distinct sidecars, and its Sockets are zero if the reader may not see them.
type Source struct {
	tasknames.Caller

	upstreams map[configentry.Service][]Address // those that its tasks have registered
	// needsNoUpstream is true if it has a transparent proxy or is a gateway, and so calls any service as if it were an upstream.
	needsNoUpstream bool
	// hasOtherAddresses is true if an instance is no ECS task, so that its application may have any address.
	hasOtherAddresses bool
	uses              map[configentry.Service]observed.DirectUse // caches Uses
}

// Source returns a caller, whose name is in lower case. The result is read-only.
func (w *World) Source(service configentry.Service) *Source {
	if s := w.sources[service]; s != nil {
		return s
	}
	s := &Source{upstreams: map[configentry.Service][]Address{}}
	s.Service = service
	s.Names = w.table(service.Scope)
	if report := w.reports[service]; report != nil && w.readsAll(service) {
		s.Sockets = *report
	}

	central := w.central(service)
	known := map[string]bool{}
	for _, p := range w.proxies[service] {
		if p.Kind != catalog.KindConnectProxy {
			s.needsNoUpstream = s.needsNoUpstream || p.Kind != catalog.KindTypical
			s.hasOtherAddresses = true
			continue
		}
		task := tasknames.NewTask(p.Scope, &p.Proxy)
		task.ServicePort = p.ServicePort
		if key := fmt.Sprint(task); !known[key] {
			known[key] = true
			s.addTask(task)
		}
		isTransparent := p.Proxy.Mode == "transparent" || p.Proxy.Mode == "" && central.Mode == "transparent"
		s.needsNoUpstream = s.needsNoUpstream || isTransparent
		s.hasOtherAddresses = s.hasOtherAddresses || len(task.NamePorts) == 0 && p.Task() == ""
	}
	w.sources[service] = s
	return s
}

func (s *Source) addTask(t tasknames.Task) {
	s.Tasks = append(s.Tasks, t)
	for _, u := range t.Upstreams {
		to := proxycfg.Destination(&u, s.Service.Scope).Folded()
		at := Address{Upstream: to, ServicePort: u.DestinationPort}
		if u.DestinationType != "prepared_query" && to.Peer == "" && !slices.Contains(s.upstreams[to], at) {
			s.upstreams[to] = append(s.upstreams[to], at)
		}
	}
}

// central returns the settings that config entries give to the proxies of a service.
func (w *World) central(s configentry.Service) proxycfg.Central {
	return proxycfg.ResolveCentral(s.Scope, w.defaults(s.Scope), w.serviceDefaults(s))
}

// serviceDefaults returns those of a service, or nil.
func (w *World) serviceDefaults(s configentry.Service) *configentry.ServiceDefaults {
	if e := w.Entry(configentry.KindServiceDefaults, s); e != nil {
		return e.ServiceDefaults
	}
	return nil
}

// hasKnownAddresses reports whether the name table and the upstreams of its tasks are all that a source can call.
func (s *Source) hasKnownAddresses() bool {
	return len(s.Tasks) > 0 && !s.needsNoUpstream && !s.hasOtherAddresses
}

// AnyTask returns a task of a service without any setting.
func AnyTask(s configentry.Service) *tasknames.Task {
	return &tasknames.Task{NameTask: proxycfg.NameTask{Service: s}}
}

// callingTasks returns the tasks of a source, or AnyTask for one without a sidecar.
func (s *Source) callingTasks() []tasknames.Task {
	if len(s.Tasks) == 0 {
		return []tasknames.Task{*AnyTask(s.Service)}
	}
	return s.Tasks
}

// readsTask reports whether the reader may see the settings of a proxy.
func (w *World) readsTask(p Proxy) bool {
	return !w.NeedsNodes || w.Allowed == nil || w.Allowed(p.Scope, acl.NodeRead, p.Node)
}

func (w *World) readsTasks(s configentry.Service) bool {
	return !slices.ContainsFunc(w.proxies[s], func(p Proxy) bool { return !w.readsTask(p) })
}

// proxyKinds returns the distinct results of ProxyKinds.
func (w *World) proxyKinds(s configentry.Service) (kinds []string) {
	if w.ProxyKinds != nil {
		kinds = slices.Compact(slices.Sorted(slices.Values(w.ProxyKinds(s))))
	}
	return kinds
}

// Uses returns the services of the name table that a source was seen to call past the mesh. It checks no permission, and the result is
// read-only.
func (w *World) Uses(service configentry.Service) map[configentry.Service]observed.DirectUse {
	report := w.reports[service]
	if report == nil {
		return nil
	}
	s := w.Source(service)
	if s.uses == nil {
		s.uses = report.Uses(report.CalledNames(s.Names), func(to configentry.Service) []int { return w.Source(to).CalledPorts() })
	}
	return s.uses
}
