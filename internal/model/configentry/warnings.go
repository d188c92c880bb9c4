package configentry

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Why something has no effect.
const (
	noExtensions = "Envoy extensions are not supported yet"
)

// warnings collects warnings about fields that are set and have no effect.
type warnings []string

func (f *warnings) add(set bool, field, why string) {
	if set {
		*f = append(*f, fmt.Sprintf("%s has no effect: %s", field, why))
	}
}

// addProtocol adds a warning for a protocol that proxies do not support.
func (f *warnings) addProtocol(field, name string) {
	f.add(name != "" && !slices.Contains(protocols, protocolName(name)), field,
		fmt.Sprintf("%q is not one of %s, and is treated as tcp", name, strings.Join(protocols, ", ")))
}

// addPartition adds a warning for a name that no partition can have.
func (f *warnings) addPartition(at, name string) {
	if name != "" && tenancy.ValidatePartition(strings.ToLower(name)) != nil {
		*f = append(*f, fmt.Sprintf("%s.Partition matches nothing: no partition can be named %q. "+
			"A partition name has at most 63 letters, digits and inner hyphens, and begins with a letter", at, name))
	}
}

// Warnings returns a warning, with the reason, for each field of an entry that has no effect. Writes return these warnings
// to the client. It is no method, because consul-ecs would link it.
func Warnings(e *Entry) []string {
	f := &warnings{}
	if strings.HasPrefix(string(e.Kind), "service-") {
		f.addService("Name", e.Name)
	} else {
		f.add(strings.Contains(e.Name, "${"), "${…} in Name", "variables are not replaced")
	}
	for _, c := range SkippedChecks(e) {
		*f = append(*f, c.String())
	}
	switch {
	case e.ServiceDefaults != nil:
		e.ServiceDefaults.warn(f)
		e.warnFollowKey(f)
	case e.ProxyDefaults != nil:
		e.ProxyDefaults.warn(f)
	case e.Mesh != nil:
		e.Mesh.warn(f)
	case e.ServiceIntentions != nil:
		e.ServiceIntentions.warn(f)
	case e.ServiceRouter != nil:
		e.ServiceRouter.warn(f)
	case e.ServiceSplitter != nil:
		e.ServiceSplitter.warn(f, e)
	case e.ServiceResolver != nil:
		e.ServiceResolver.warn(f)
	case e.APIGateway != nil:
		e.APIGateway.warn(f)
	case e.HTTPRoute != nil:
		e.HTTPRoute.warn(f)
	case e.TCPRoute != nil:
		e.TCPRoute.warn(f)
	case e.IngressGateway != nil:
		e.IngressGateway.warn(f)
	case e.TerminatingGateway != nil:
		e.TerminatingGateway.warn(f)
	case e.ExportedServices != nil:
		e.ExportedServices.warn(f)
	}
	return *f
}

func (d *ServiceDefaults) warn(f *warnings) {
	warnModes(f, d.Expose, d.EnvoyExtensions)
	f.addProtocol("Protocol", d.Protocol)
	f.add(d.RateLimits != nil && d.Protocol == "tcp", "RateLimits", "rate limits apply to HTTP requests, but the service's protocol is TCP")
	if d.RateLimits != nil {
		for i, r := range d.RateLimits.InstanceLevel.Routes {
			f.addPath(fmt.Sprintf("RateLimits.InstanceLevel.Routes[%d].PathExact", i), r.PathExact, false)
			f.addPath(fmt.Sprintf("RateLimits.InstanceLevel.Routes[%d].PathPrefix", i), r.PathPrefix, true)
			f.addPathRegex(fmt.Sprintf("RateLimits.InstanceLevel.Routes[%d].PathRegex", i), r.PathRegex)
		}
	}
	if u := d.UpstreamConfig; u != nil {
		if u.Defaults != nil {
			f.addProtocol("UpstreamConfig.Defaults.Protocol", u.Defaults.Protocol)
		}
		for i, o := range u.Overrides {
			f.addProtocol(fmt.Sprintf("UpstreamConfig.Overrides[%d].Protocol", i), o.Protocol)
			f.addPartition(fmt.Sprintf("UpstreamConfig.Overrides[%d]", i), o.Partition)
		}
	}
}

func (d *ProxyDefaults) warn(f *warnings) {
	warnModes(f, d.Expose, d.EnvoyExtensions)
	d.FailoverPolicy.warn("FailoverPolicy", f)
	protocol, _ := envoyconfig.NormalizeKeys(d.Config)["protocol"].(string)
	f.addProtocol("Config.protocol", protocol)
	for _, text := range envoyconfig.UnusedKeys(d.Config) {
		*f = append(*f, "Config: "+text)
	}
}

func warnModes(f *warnings, x Expose, extensions []EnvoyExtension) {
	f.add(x.Checks, "Expose.Checks", "set it in the proxy's registration instead")
	harmless := slices.ContainsFunc(extensions, func(x EnvoyExtension) bool { return !mayCheckAccess(&x) })
	f.add(harmless, "EnvoyExtensions", noExtensions)
}

func (m *Mesh) warn(f *warnings) {
	if m.TLS == nil || m.TLS.Incoming == nil || m.TLS.Outgoing == nil {
		return
	}
	in, out := m.TLS.Incoming, m.TLS.Outgoing
	if versionAbove(in.TLSMinVersion, out.TLSMaxVersion) || versionAbove(out.TLSMinVersion, in.TLSMaxVersion) {
		*f = append(*f, "TLS.Incoming and TLS.Outgoing have no version in common, so all calls between services of the partition will fail")
	}
}

func (x *ServiceIntentions) warn(f *warnings) {
	for i := range x.Sources {
		x.Sources[i].warn(f, fmt.Sprintf("Sources[%d].", i))
	}
}

func (r *ServiceRouter) warn(f *warnings) {
	r.warnMatches(f)
	for i := range r.Routes {
		if d := r.Routes[i].Destination; d != nil {
			f.add(d.NumRetries > 0 && !d.RetryOnConnectFailure && len(d.RetryOn)+len(d.RetryOnStatusCodes) == 0,
				fmt.Sprintf("Routes[%d].Destination.NumRetries", i), "set RetryOn, RetryOnConnectFailure or RetryOnStatusCodes")
			f.addPartition(fmt.Sprintf("Routes[%d].Destination", i), d.Partition)
			f.addService(fmt.Sprintf("Routes[%d].Destination.Service", i), d.Service)
		}
	}
}

// warn reports splits with the same destination as an earlier split, also if the spelling differs.
func (s *ServiceSplitter) warn(f *warnings, e *Entry) {
	type destination struct {
		Service
		subset string
	}
	seen := map[destination]int{}
	for i, split := range s.Splits {
		f.addPartition(fmt.Sprintf("Splits[%d]", i), split.Partition)
		f.addService(fmt.Sprintf("Splits[%d].Service", i), split.Service)
		to := destination{e.Destination().Referenced(split.Service, split.Namespace, split.Partition).Folded(), split.ServiceSubset}
		if first, again := seen[to]; again {
			*f = append(*f, fmt.Sprintf("Splits[%d] has the same destination as Splits[%d]: their weights are added", i, first))
			continue
		}
		seen[to] = i
	}
}

func (r *ServiceResolver) warn(f *warnings) {
	if r.Redirect != nil {
		f.add(r.DefaultSubset != "" && r.Redirect.ServiceSubset == "", "DefaultSubset",
			"Redirect overrides it; set Redirect.ServiceSubset instead")
		r.Redirect.warn(f, "Redirect")
	}
	for _, subset := range slices.Sorted(maps.Keys(r.Failover)) {
		to, at := r.Failover[subset], fmt.Sprintf("Failover[%q]", subset)
		f.addDatacenters(len(to.Datacenters) > 0, at+".Datacenters")
		to.Policy.warn(at+".Policy", f)
		for i := range to.Targets {
			to.Targets[i].warn(f, fmt.Sprintf("%s.Targets[%d]", at, i))
		}
	}
}

func (t *ResolverTarget) warn(f *warnings, at string) {
	f.addDatacenters(t.Datacenter != "", at+".Datacenter")
	f.addPartition(at, t.Partition)
	f.addService(at+".Service", t.Service)
}

// addDatacenters adds a warning for a field with datacenters.
func (f *warnings) addDatacenters(set bool, field string) {
	if set {
		*f = append(*f, field+" cannot send traffic to another datacenter: other datacenters are not supported yet")
	}
}

func (r *HTTPRoute) warn(f *warnings) {
	for i := range r.Rules {
		rule, at := &r.Rules[i], fmt.Sprintf("Rules[%d]", i)
		rule.Filters.warn(f, at)
		for j := range rule.Matches {
			if path := rule.Matches[j].Path; path.Match != "regex" {
				f.addPath(fmt.Sprintf("%s.Matches[%d].Path.Value", at, j), path.Value, path.Match != "exact")
			} else {
				f.addPathRegex(fmt.Sprintf("%s.Matches[%d].Path.Value", at, j), path.Value)
			}
		}
		weighted := slices.ContainsFunc(rule.Services, func(s HTTPService) bool { return s.Weight > 0 })
		for j := range rule.Services {
			s, at := &rule.Services[j], fmt.Sprintf("%s.Services[%d]", at, j)
			s.Filters.warn(f, at)
			f.addPartition(at, s.Partition)
			f.addService(at+".Name", s.Name)
			if weighted && s.Weight <= 0 {
				*f = append(*f, at+".Weight is treated as 1, the minimum: to stop requests to the service, remove it from the rule")
			}
		}
	}
}

func (r *TCPRoute) warn(f *warnings) {
	for i := range r.Services {
		f.addPartition(fmt.Sprintf("Services[%d]", i), r.Services[i].Partition)
	}
}

func (x *ExportedServices) warn(f *warnings) {
	for i := range x.Services {
		for j, c := range x.Services[i].Consumers {
			f.addPartition(fmt.Sprintf("Services[%d].Consumers[%d]", i, j), c.Partition)
		}
	}
}

func (x *HTTPFilters) warn(f *warnings, at string) {
	f.add(len(x.ExtProc) > 0 && !x.runsExtProc(), at+".Filters.ExtProc", noExtensions)
	f.add(x.ExtAuthz != nil && !x.ExtAuthz.Enabled, at+".Filters.ExtAuthz", noExtensions)
}

// versionAbove reports whether a minimum version is higher than a maximum version. An empty version or TLS_AUTO is never
// higher.
func versionAbove(least, most string) bool {
	return slices.Index(tlsVersions, most) > 0 && slices.Index(tlsVersions, least) > slices.Index(tlsVersions, most)
}
