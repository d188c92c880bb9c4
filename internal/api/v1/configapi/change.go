package configapi

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// change compares the states before and after a write of config entries.
type change struct {
	before, after *state.Tx
	intentions    *Intentions
	rules         map[serviceInState]*arrival.Rules
	err           error // the first error of a read
}

type serviceInState struct {
	tx      *state.Tx
	service configentry.Service
}

func (a *API) newChange(before, after *state.Tx) *change {
	return &change{before: before, after: after, intentions: a.Intentions, rules: map[serviceInState]*arrival.Rules{}}
}

func (c *change) rulesOf(tx *state.Tx, to configentry.Service) *arrival.Rules {
	key := serviceInState{tx, to}
	if c.rules[key] == nil {
		rules, err := c.intentions.RulesOf(tx, to)
		c.rules[key], c.err = cmp.Or(rules, &arrival.Rules{}), cmp.Or(c.err, err)
	}
	return c.rules[key]
}

// entry returns a config entry, nil if there is none.
func (c *change) entry(tx *state.Tx, kind configentry.Kind, s configentry.Service) *configentry.Entry {
	e, _, err := tx.ConfigEntry(nil, kind, s.Scope, s.Name)
	c.err = cmp.Or(c.err, err)
	return e
}

// writeIntention runs a write to the intentions of a destination, and adds the warnings about it to the response. The source
// is nil for a deletion.
func (a *API) writeIntention(r *httpserver.Request, to configentry.Service, source *configentry.Source, write func() error) error {
	before := a.Intentions.Store.Read()
	err := write()
	if err == nil {
		if source != nil {
			r.Warn(source.Warnings(to.Name))
		}
		a.warnOfChange(r, before, configentry.KindServiceIntentions, to)
		warnOfOwner(r, before, to)
	}
	return err
}

// warnOfOwner adds a warning if files manage the intentions of a destination.
func warnOfOwner(r *httpserver.Request, before *state.Tx, to configentry.Service) {
	e, _, err := before.ConfigEntry(nil, configentry.KindServiceIntentions, to.Scope, to.Name)
	if err != nil || e == nil || e.Meta[configentry.OwnerKey] == "" {
		return
	}
	const text = "the intentions of %s have the owner %q: make the same change in its files, or the next lictor apply undoes it"
	r.Warn([]string{fmt.Sprintf(text, to, e.Meta[configentry.OwnerKey])})
}

// warnOfChange adds the warnings about the completed write of an entry to the response.
func (a *API) warnOfChange(r *httpserver.Request, before *state.Tx, kind configentry.Kind, name configentry.Service) {
	c := a.newChange(before, a.Intentions.Store.Read())
	warnings := append(c.warnings(r.Caller, kind, name), c.pathWarnings(r.Caller, kind, name)...)
	if kind == configentry.KindServiceIntentions {
		if text := a.stillAdmitting(r.Context(), r.Caller, c, []configentry.Service{name})[name]; text != "" {
			warnings = append(warnings, text)
		}
		for _, call := range c.openedCalls(name) {
			// Whoever deletes a denial or adds a grant expects to open calls, unlike one who deletes a grant.
			if call.was.ByRequest() && name.Covers(call.was.Destination()) {
				warnings = append(warnings, call.String())
			}
		}
	}
	r.Warn(warnings)
}

// warnings returns the effects of an entry's change on calls that the entry itself does not show.
func (c *change) warnings(caller acl.Caller, kind configentry.Kind, name configentry.Service) []string {
	switch kind {
	case configentry.KindProxyDefaults:
		name.Name, name.Namespace = tenancy.Wildcard, tenancy.Wildcard
		fallthrough
	case configentry.KindServiceDefaults:
		return c.protocolWarnings(caller, name, func(s configentry.Service) bool { return !c.rulesOf(c.before, s).Unparsed })
	case configentry.KindServiceIntentions:
		old, next := c.entry(c.before, kind, name), c.entry(c.after, kind, name)
		written := differing(next, old)
		all := slices.Concat(c.jwtWarnings(name, old, next, written), c.auditWarnings(name, written, differing(old, next)))
		all = append(all, c.allowListWarnings(written)...)
		if slices.ContainsFunc(differing(next, nil), func(i intention.Intention) bool { return i.ByRequest() }) {
			all = append(all, c.protocolWarnings(caller, name, name.Covers)...)
		}
		return all
	}
	return nil
}

// differing returns the intentions of e that other does not have with the same rules. Both entries may be nil.
func differing(e, other *configentry.Entry) (all []intention.Intention) {
	if e == nil {
		return nil
	}
	known := map[configentry.Service]*configentry.Source{}
	if other != nil && reflect.DeepEqual(e.ServiceIntentions.JWT, other.ServiceIntentions.JWT) {
		for n := range other.ServiceIntentions.Sources {
			s := &other.ServiceIntentions.Sources[n]
			known[s.Service()] = s
		}
	}
	for n := range e.ServiceIntentions.Sources {
		s := &e.ServiceIntentions.Sources[n]
		if o := known[s.Service()]; o == nil || o.Action != s.Action || !reflect.DeepEqual(o.Permissions, s.Permissions) {
			all = append(all, intention.Of(e, s))
		}
	}
	return all
}

// jwtWarnings reports a JWT requirement that is removed, or that the written intentions override.
func (c *change) jwtWarnings(to configentry.Service, old, next *configentry.Entry, written []intention.Intention) []string {
	if next != nil && next.ServiceIntentions.JWT != nil {
		return nil
	}
	if old != nil && old.ServiceIntentions.JWT != nil {
		return []string{fmt.Sprintf("this removes the JWT requirement of %s, also for intentions that are created later", to)}
	}
	for _, wider := range c.rulesOf(c.after, to).Intentions {
		if wider.JWT == nil || !wider.ByRequest() {
			continue
		}
		for _, i := range written {
			if i.Action != configentry.Deny && (wider.Source().Covers(i.Source()) || i.Source().Covers(wider.Source())) {
				return []string{fmt.Sprintf("%s needs no JWT, and overrides %s", i.Summary(), wider.Summary())}
			}
		}
	}
	return nil
}

// allowListWarnings reports permissions that restrict nothing, since they only allow and so does the default.
func (c *change) allowListWarnings(written []intention.Intention) (warnings []string) {
	restricts := func(p configentry.Permission) bool { return p.Action == configentry.Deny || p.JWT != nil }
	for _, i := range written {
		if c.intentions.DefaultAllow() && i.LeavesRequestsToDefault() && !slices.ContainsFunc(i.Permissions, restricts) {
			warnings = append(warnings, fmt.Sprintf("%s: all other requests are allowed by the servers' default policy; "+
				"end the permissions with a deny of /", i.Summary()))
		}
	}
	return warnings
}

// auditWarnings reports a new denial that audit mode suspends. A switch of the mode has its own warning.
func (c *change) auditWarnings(to configentry.Service, written, removed []intention.Intention) []string {
	rules := c.rulesOf(c.after, to)
	denies := func(i intention.Intention) bool {
		return i.Action == configentry.Deny && !i.IsExactDenial() || i.ByRequest()
	}
	revoked := func(i intention.Intention) bool {
		return i.Action != configentry.Deny && rules.Decide(i.Source()).InMode(true).WouldDeny
	}
	if !rules.Audit || !c.rulesOf(c.before, to).Audit || !slices.ContainsFunc(written, denies) && !slices.ContainsFunc(removed, revoked) {
		return nil
	}
	return []string{fmt.Sprintf("%s is in audit mode, in which only exact denials hold: other calls that this change denies are "+
		"let through until you run consul intention enforce '%[1]s'", to)}
}

// protocolWarnings reports the selected services of a destination, which may have wildcards, whose protocol makes an intention deny
// all calls.
func (c *change) protocolWarnings(caller acl.Caller, to configentry.Service, selected func(configentry.Service) bool) (all []string) {
	for _, s := range c.servicesOf(to) {
		rules := c.rulesOf(c.after, s)
		if !rules.Unparsed || !selected(s) || !caller.Allowed(s.Scope, acl.IntentionRead, s.Name) {
			continue
		}
		n := slices.IndexFunc(rules.Intentions, func(i intention.Intention) bool { return i.ByRequest() && rules.Decide(i.Source()).ByRequest() })
		if n < 0 {
			continue
		}
		effect := "denies every call"
		if rules.Audit {
			effect += " once audit mode ends"
		}
		all = append(all, fmt.Sprintf("%s has the protocol tcp, so the intention %s %s: rules for requests need an HTTP protocol",
			s, rules.Intentions[n].Summary(), effect))
	}
	return all
}

// servicesOf returns a destination, or for a wildcard the services with a sidecar that it covers.
func (c *change) servicesOf(to configentry.Service) (all []configentry.Service) {
	if to.Name != tenancy.Wildcard {
		return []configentry.Service{to}
	}
	instances, err := c.after.Instances(nil, to.Scope)
	c.err = cmp.Or(c.err, err)
	for _, i := range instances {
		if name := i.Proxy.DestinationServiceName; name != "" {
			all = append(all, configentry.Service{Name: tenancy.Fold(name), Scope: i.Scope})
		}
	}
	slices.SortFunc(all, configentry.Service.Compare)
	return slices.Compact(all)
}
