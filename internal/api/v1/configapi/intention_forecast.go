package configapi

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/observed"
)

// DestinationRules decide about the calls to a service in one state.
type DestinationRules struct {
	Audit bool

	destination  configentry.Service
	intentions   []intention.Intention
	defaultAllow bool
	providers    map[string]*configentry.JWTProvider
	parsing      []any  // the settings that decide whether and how the proxy parses requests
	unparsed     bool   // there are rules about requests, but the proxies do not parse requests, so that these rules deny every call
	id           uint64 // caches ID
}

// RulesOf returns the rules of a destination in tx. It checks no permission.
func (e *Intentions) RulesOf(tx *state.Tx, destination configentry.Service) (*DestinationRules, error) {
	entries, _, err := tx.IntentionsTo(nil, destination.Scope, destination.Name)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		names = append(names, entry.JWTProviders()...)
	}
	providers, _, err := tx.JWTProviders(nil, destination.Scope, names)
	if err != nil {
		return nil, err
	}
	parsing, err := requestParsing(operation.ConfigEntries(tx, nil).Find, destination)
	r := &DestinationRules{
		Audit: configentry.Audits(entries, destination), destination: destination, intentions: intention.All(entries...),
		defaultAllow: e.DefaultAllow(), providers: providers, parsing: parsing,
	}
	if err == nil && slices.ContainsFunc(r.intentions, func(i intention.Intention) bool { return i.ByRequest() }) {
		r.unparsed, err = onlyTCP(tx, destination)
	}
	return r, err
}

// onlyTCP reports whether neither config entries nor the registration of a proxy give a port of a service an HTTP protocol.
func onlyTCP(tx *state.Tx, s configentry.Service) (bool, error) {
	find := operation.ConfigEntries(tx, nil).Find
	protocol, err := configentry.ProtocolOf(find, s)
	if err != nil || proxycfg.ProtocolOf(protocol) != proxycfg.TCP {
		return false, err
	}
	defaults, defaultsErr := find(configentry.KindServiceDefaults, s.Scope, s.Name)
	instances, err := tx.ConnectInstances(nil, s.Scope, s.Name)
	var protocols []any
	if defaults != nil {
		protocols = slices.Collect(maps.Values(defaults.ServiceDefaults.PortProtocols()))
	}
	for _, i := range instances {
		config := envoyconfig.NormalizeKeys(i.Proxy.Config)
		ports, _ := config[proxycfg.PortProtocolsKey].(map[string]any)
		protocols = slices.AppendSeq(append(protocols, config["protocol"]), maps.Values(ports))
	}
	return !slices.ContainsFunc(protocols, func(p any) bool {
		name, _ := p.(string)
		return proxycfg.ProtocolOf(name) != proxycfg.TCP
	}), cmp.Or(err, defaultsErr)
}

// requestParsing returns the protocols of a service and the normalization of its requests.
func requestParsing(find configentry.Lookup, s configentry.Service) ([]any, error) {
	protocol, err := configentry.ProtocolOf(find, s)
	defaults, defaultsErr := find(configentry.KindServiceDefaults, s.Scope, s.Name)
	mesh, meshErr := find(configentry.KindMesh, s.Scope, configentry.MeshName)
	var ports map[string]any
	var http *configentry.MeshHTTP
	if defaults != nil {
		ports = defaults.ServiceDefaults.PortProtocols()
	}
	if mesh != nil {
		http = mesh.Mesh.HTTP
	}
	return []any{protocol, ports, http}, cmp.Or(err, defaultsErr, meshErr)
}

// ID returns the ID under which the destination's proxies count requests.
func (r *DestinationRules) ID() uint64 {
	if r.id == 0 {
		r.id = intention.RequestRulesID(intention.Enforced(r.intentions, r.defaultAllow), r.defaultAllow)
	}
	return r.id
}

// RequestRules identifies all that decides about the requests of a source with decision d. It is 0 if d is about all alike.
func (r *DestinationRules) RequestRules(d intention.Decision) uint64 {
	if !d.ByRequest() {
		return 0
	}
	parts := []any{r.defaultAllow, d.By.Permissions, d.By.JWT, r.parsing}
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

// Decide returns the decision about a source, as if the destination were not in audit mode.
func (r *DestinationRules) Decide(source configentry.Service) intention.Decision {
	return intention.Evaluate(source, r.destination, r.intentions, r.defaultAllow)
}

// Forecast returns what the rules do with the observed calls of a pair when they are enforced.
func (r *DestinationRules) Forecast(c *observed.Call) observed.Forecast {
	out := observed.Forecast{Denies: observed.All, Audit: r.Audit}
	switch d := r.Decide(c.Source); {
	case d.Allowed:
		out.Denies = observed.None
	case !d.ByRequest() || r.unparsed || c.ToBuiltInProxy():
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
