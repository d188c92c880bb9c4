package proxysupport

import (
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Setting is a field or key that is set.
type Setting struct {
	Path  string // as in Row.Paths
	Side  Side   // "" if the value asks for nothing
	Needs Needs
	Note  string

	// OnlyMattersForHTTP is set if the proxies that ignore the value do the equivalent for other protocols.
	OnlyMattersForHTTP bool
	// OnlySavesCPU is set if calls are the same without the value. As a default for many services, it is meant for those that apply it.
	OnlySavesCPU bool
	// Reviewed is set if configentry.Warnings reports that the setting has no effect.
	Reviewed bool
}

// Unmet returns the conditions of the setting that a proxy does not meet.
func (s *Setting) Unmet(proxy Needs) Needs { return s.Needs &^ proxy }

// Key is equal for settings that override each other, such as MaxInboundConnections and Config.max_inbound_connections.
func (s *Setting) Key() string {
	path, _, _ := strings.Cut(strings.TrimPrefix(s.Path, configPrefix), "=")
	path = fold(path)
	if block, _, _ := strings.Cut(path, "."); block == "accesslogs" || block == "limits" { // these are replaced as a whole
		return block
	}
	return path
}

// OfEntry returns the settings of an entry, which may be nil, without its UpstreamConfig. Kinds that are not in the table have none:
// they are for the servers, or for gateways that the built-in proxy refuses to run.
func OfEntry(e *configentry.Entry) []Setting {
	switch {
	case e == nil:
		return nil
	case e.ServiceDefaults != nil:
		return collect(InProxy, e.Kind, e.ServiceDefaults)
	case e.ProxyDefaults != nil:
		return collect(InProxy, e.Kind, e.ProxyDefaults)
	case e.ServiceResolver != nil:
		return ofResolver(e.ServiceResolver)
	case e.ServiceSplitter != nil:
		return collect(Place(e.Kind), e.Kind, e.ServiceSplitter)
	case e.ServiceRouter != nil:
		return collect(Place(e.Kind), e.Kind, e.ServiceRouter)
	case e.ServiceIntentions != nil:
		return collect(Place(e.Kind), e.Kind, e.ServiceIntentions)
	case e.Mesh != nil:
		return collect(Place(e.Kind), e.Kind, e.Mesh)
	}
	return nil
}

func ofResolver(r *configentry.ServiceResolver) []Setting {
	all := collect(Place(configentry.KindServiceResolver), configentry.KindServiceResolver, r)
	for i := range all {
		s := &all[i]
		hashes := strings.HasPrefix(s.Path, "LoadBalancer.") && s.Needs&HTTP != 0
		if hashes && len(r.LoadBalancer.HashPolicies) == 0 {
			s.Needs = Unsupported
			s.Note = "Sticky sessions also need HashPolicies, an HTTP protocol, and Envoy in the caller"
		}
	}
	return all
}

// OfUpstreamConfig returns the settings of the defaults or of an override in service-defaults. c may be nil.
func OfUpstreamConfig(c *configentry.UpstreamConfig) []Setting {
	all := collect(InUpstream, configentry.KindServiceDefaults, c)
	for i := range all {
		// Without responses to count, the default check only avoids instances whose connections fail, as every proxy does.
		all[i].OnlyMattersForHTTP = all[i].Path == "PassiveHealthCheck" && hasDefaultValues(*c.PassiveHealthCheck)
	}
	return all
}

func hasDefaultValues(c configentry.PassiveHealthCheck) bool {
	if c.MaxFailures == 5 {
		c.MaxFailures = 0
	}
	if c.BaseEjectionTime != nil && *c.BaseEjectionTime == 30*time.Second {
		c.BaseEjectionTime = nil
	}
	return c == configentry.PassiveHealthCheck{}
}

// OfProxy returns the settings of a catalog.Proxy, or of its counterpart in the published client, without the upstreams.
func OfProxy(proxy any) []Setting { return collect(InProxy, Registration, proxy) }

// OfUpstream returns the settings of a catalog.Upstream, or of its counterpart in the published client.
func OfUpstream(upstream any) []Setting { return collect(InUpstream, Registration, upstream) }

// NeedingEnvoy returns the paths of the settings that the built-in proxy does not apply with any protocol.
func NeedingEnvoy(all []Setting) (paths []string) {
	for _, s := range all {
		if s.Side != Others && s.Unmet(BuiltIn|HTTP) != 0 {
			paths = append(paths, s.Path)
		}
	}
	return paths
}

// NeedingEnvoyInMeshGateway is NeedingEnvoy for a mesh gateway.
func NeedingEnvoyInMeshGateway(all []Setting) []string {
	paths := NeedingEnvoy(all)
	for _, s := range all {
		if s.Side != "" && slices.Contains(envoyGatewaySettings, s.Path) {
			paths = append(paths, s.Path)
		}
	}
	return paths
}

// IsConditional reports whether an entry, which may be nil, has a setting that some proxy does not apply.
func IsConditional(e *configentry.Entry) bool {
	all := OfEntry(e)
	if e != nil && e.ServiceDefaults != nil && e.ServiceDefaults.UpstreamConfig != nil {
		upstreams := e.ServiceDefaults.UpstreamConfig
		all = append(all, OfUpstreamConfig(upstreams.Defaults)...)
		for i := range upstreams.Overrides {
			all = append(all, OfUpstreamConfig(&upstreams.Overrides[i])...)
		}
	}
	return slices.ContainsFunc(all, func(s Setting) bool { return s.Needs != 0 })
}
