package arrival

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Rules decide about the calls to a service.
type Rules struct {
	Audit        bool
	Intentions   []intention.Intention
	DefaultAllow bool
	// Unparsed is true if there are rules about requests, but the proxies do not parse requests, so that these rules deny every call.
	Unparsed bool

	destination configentry.Service
	providers   map[string]*configentry.JWTProvider
	parsing     []any  // the settings that decide whether and how the proxy parses requests
	id          uint64 // caches ID
}

// NewRules returns the rules of a destination. entries are the service-intentions that cover it, and proxies returns its sidecars.
func NewRules(to configentry.Service, entries []*configentry.Entry, defaultAllow bool, find configentry.Lookup,
	proxies func() []*catalog.Instance,
) (*Rules, error) {
	r := &Rules{Audit: configentry.Audits(entries, to), Intentions: intention.All(entries...), DefaultAllow: defaultAllow, destination: to}
	if !slices.ContainsFunc(r.Intentions, func(i intention.Intention) bool { return i.ByRequest() }) {
		return r, nil
	}

	r.providers = map[string]*configentry.JWTProvider{}
	for _, entry := range entries {
		for _, name := range entry.JWTProviders() {
			provider, err := find(configentry.KindJWTProvider, to.Scope, name)
			if err != nil {
				return nil, err
			}
			if provider != nil {
				r.providers[tenancy.Fold(name)] = provider.JWTProvider
			}
		}
	}

	protocol, ports, err := protocolsOf(find, to)
	mesh, meshErr := find(configentry.KindMesh, to.Scope, configentry.MeshName)
	var http *configentry.MeshHTTP
	if mesh != nil {
		http = mesh.Mesh.HTTP
	}
	r.parsing = []any{protocol, ports, http}
	r.Unparsed = onlyTCP(protocol, ports, proxies())
	return r, cmp.Or(err, meshErr)
}

// IsOnlyTCP reports whether no port of a service has an HTTP protocol at one of its proxies.
func IsOnlyTCP(find configentry.Lookup, s configentry.Service, proxy *catalog.Instance) (bool, error) {
	protocol, ports, err := protocolsOf(find, s)
	return onlyTCP(protocol, ports, []*catalog.Instance{proxy}), err
}

// protocolsOf returns the protocols that config entries give a service and its named ports.
func protocolsOf(find configentry.Lookup, s configentry.Service) (protocol string, byPort map[string]any, err error) {
	protocol, err = configentry.ProtocolOf(find, s)
	defaults, defaultsErr := find(configentry.KindServiceDefaults, s.Scope, s.Name)
	if defaults != nil {
		byPort = defaults.ServiceDefaults.PortProtocols()
	}
	return protocol, byPort, cmp.Or(err, defaultsErr)
}

// onlyTCP reports whether neither the protocols from config entries nor the registration of a proxy give a port an HTTP protocol.
func onlyTCP(protocol string, byPort map[string]any, proxies []*catalog.Instance) bool {
	protocols := slices.AppendSeq([]any{protocol}, maps.Values(byPort))
	for _, i := range proxies {
		config := envoyconfig.NormalizeKeys(i.Proxy.Config)
		ports, _ := config[proxycfg.PortProtocolsKey].(map[string]any)
		protocols = slices.AppendSeq(append(protocols, config["protocol"]), maps.Values(ports))
	}
	return !slices.ContainsFunc(protocols, func(p any) bool {
		name, _ := p.(string)
		return proxycfg.ProtocolOf(name) != proxycfg.TCP
	})
}

// Rules returns those of a destination. It checks no permission.
func (w *World) Rules(to configentry.Service) *Rules {
	if w.rules[to] != nil {
		return w.rules[to]
	}
	var entries []*configentry.Entry
	inNamespace := configentry.Service{Name: tenancy.Wildcard, Scope: to.Scope}
	inPartition := configentry.Service{Name: tenancy.Wildcard, Scope: tenancy.Scope{Partition: to.Partition, Namespace: tenancy.Wildcard}}
	for _, at := range []configentry.Service{to, inNamespace, inPartition} {
		if e := w.Entry(configentry.KindServiceIntentions, at); e != nil {
			entries = append(entries, e)
		}
	}
	proxies := func() (all []*catalog.Instance) {
		for _, p := range w.proxies[to] {
			all = append(all, p.Instance)
		}
		return all
	}
	w.rules[to], _ = NewRules(to, entries, w.DefaultAllow, w.find, proxies) // find returns no error
	return w.rules[to]
}

// Decide returns the decision about a source, as if the destination were not in audit mode.
func (r *Rules) Decide(source configentry.Service) intention.Decision {
	return intention.Evaluate(source, r.destination, r.Intentions, r.DefaultAllow)
}

// Lifts reports whether audit mode lets all calls of a source through.
func (r *Rules) Lifts(source configentry.Service) bool {
	return r.Audit && r.Decide(source).InMode(true).Audit
}

// Denies reports whether no call of a source gets through.
func (r *Rules) Denies(source configentry.Service) bool {
	return !r.Lifts(source) && r.Forecast(&observed.Call{Source: source}).Denies == observed.All
}

// Names reports whether the deciding intention names a source, so that the decision is deliberate.
func (r *Rules) Names(source configentry.Service) bool {
	by := r.Decide(source).By
	return by != nil && by.Source().Folded() == source
}

// AllowsByName reports whether an intention names a source, and is no denial.
func (r *Rules) AllowsByName(source configentry.Service) bool {
	return r.Names(source) && !r.DeniesByName(source)
}

// DeniesByName reports whether a denial names a source, even one for all destinations, which audit mode lifts.
func (r *Rules) DeniesByName(source configentry.Service) bool {
	return r.Names(source) && r.Decide(source).By.Action == configentry.Deny
}

// ID returns the ID under which the destination's proxies count requests.
func (r *Rules) ID() uint64 {
	if r.id == 0 {
		r.id = intention.RequestRulesID(intention.Enforced(r.Intentions, r.DefaultAllow), r.DefaultAllow)
	}
	return r.id
}

// RequestRules identifies all that decides about the requests of a source with decision d. It is 0 if d is about all alike.
func (r *Rules) RequestRules(d intention.Decision) uint64 {
	if !d.ByRequest() {
		return 0
	}
	parts := []any{r.DefaultAllow, d.By.Permissions, d.By.JWT, r.parsing}
	if d.By.JWT != nil || slices.ContainsFunc(d.By.Permissions, func(p configentry.Permission) bool { return p.JWT != nil }) {
		for _, name := range slices.Sorted(maps.Keys(r.providers)) {
			p := r.providers[name]
			if parts = append(parts, name, p); p.JSONWebKeySet != nil && p.JSONWebKeySet.Local != nil {
				parts = append(parts, p.JSONWebKeySet.Local.JWKS.Reveal()) // its JSON is hidden
			}
		}
	}
	return intention.Hash(parts...)
}

// Forecast returns what the rules do with the observed calls of a pair when they are enforced.
func (r *Rules) Forecast(c *observed.Call) observed.Forecast {
	d := r.Decide(c.Source)
	out := observed.Forecast{Denies: observed.All, Audit: r.Audit, Holds: r.Audit && !d.InMode(r.Audit).Audit}
	switch {
	case d.Allowed:
		out.Denies = observed.None
	case !d.ByRequest() || r.Unparsed || c.ToBuiltInProxy():
	case c.Requests.Rules != r.RequestRules(d) || c.Requests.Checked == 0:
		out.Denies = observed.Unknown
	default:
		out.Denies, out.Checked, out.Denied = observed.None, c.Requests.Checked, c.Requests.Denied
		if out.Denied > 0 {
			out.Denies = observed.Some
		} else if c.Requests.Earlier {
			out.Denies = observed.Unknown
		}
	}
	return out
}
