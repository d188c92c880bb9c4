package configentry

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
)

// SkippedCheck is a setting that is meant to keep callers out, and that no proxy applies.
type SkippedCheck struct {
	Field  string // with indexes
	Cause  string
	Remedy string

	// id is equal for the same check in two versions of an entry or a registration, also at another index.
	id string
}

func (c SkippedCheck) String() string {
	return fmt.Sprintf("%s has no effect: %s; %s", c.Field, c.Cause, c.Remedy)
}

// RefuseAddedChecks returns errs.Invalid if written has a check that stored does not have. Those that an earlier release has stored
// may stay, so that the files that have them still apply.
func RefuseAddedChecks(written, stored []SkippedCheck) error {
	known := map[string]int{}
	for _, c := range stored {
		known[c.id]++
	}
	for _, c := range written {
		if known[c.id] == 0 {
			return errs.Errorf(errs.Invalid, "%s would not be enforced: %s; %s", c.Field, c.Cause, c.Remedy)
		}
		known[c.id]--
	}
	return nil
}

// SkippedChecks returns those of an entry, which may be nil. Like Warnings, it is no method.
func SkippedChecks(e *Entry) []SkippedCheck {
	switch {
	case e == nil:
		return nil
	case e.ServiceDefaults != nil:
		return skippedExtensions("EnvoyExtensions", e.ServiceDefaults.EnvoyExtensions)
	case e.ProxyDefaults != nil:
		return skippedExtensions("EnvoyExtensions", e.ProxyDefaults.EnvoyExtensions)
	case e.APIGateway != nil:
		return skippedByGateway(e.APIGateway)
	case e.HTTPRoute != nil:
		return skippedByRoute(e.HTTPRoute)
	}
	return nil
}

// SkippedProxyChecks returns those among the EnvoyExtensions in the registration of a proxy, whose keys can have any case.
func SkippedProxyChecks(registered []map[string]any) []SkippedCheck {
	all := make([]EnvoyExtension, len(registered))
	for i, fields := range registered {
		text, _ := json.Marshal(fields) // they were decoded from JSON or HCL
		if json.Unmarshal(text, &all[i]) != nil {
			all[i].Name = string(text) // as an unknown extension, it may be a check
		}
	}
	return skippedExtensions("Proxy.EnvoyExtensions", all)
}

// luaCheck matches a script that can reject a request, consult a server about it, or run code that it does not contain.
var luaCheck = regexp.MustCompile(`\b(?:respond|httpCall|require|dofile|load|loadfile|loadstring)\b`)

// mayCheckAccess is true unless the extension is known to keep nobody out.
func mayCheckAccess(x *EnvoyExtension) bool {
	if x.Name == "builtin/lua" {
		return luaCheck.MatchString(fmt.Sprint(x.Arguments))
	}
	return !slices.Contains([]string{"builtin/aws/lambda", "builtin/otel-access-logging", "builtin/property-override"}, x.Name)
}

func skippedExtensions(field string, extensions []EnvoyExtension) (all []SkippedCheck) {
	for i, x := range extensions {
		if mayCheckAccess(&x) {
			all = append(all, skippedExtension(fmt.Sprintf("%s[%d]", field, i), fmt.Sprintf("%.80q", x.Name), x.Arguments))
		}
	}
	return all
}

func skippedExtension(field, name string, identity ...any) SkippedCheck {
	return SkippedCheck{
		Field:  field,
		Cause:  "Envoy extensions are not supported, so calls that " + name + " would deny get through",
		Remedy: "remove it, and restrict the calls with intentions, with a JWT or in the application",
		id:     checkID(name, identity),
	}
}

// checkID accepts values without pointers. Unlike JSON, their text is the same for an empty list and a missing one.
func checkID(parts ...any) string { return fmt.Sprintf("%v", parts) }

func skippedByGateway(g *APIGateway) (all []SkippedCheck) {
	if g.ExtAuthz.enabled() {
		all = append(all, skippedExtension("ExtAuthz", "the external authorizer"))
	}
	for i := range g.Listeners {
		l := &g.Listeners[i]
		add := func(field string, p *APIPolicy) {
			if l.isTCP() && p.hasJWT() {
				all = append(all, SkippedCheck{
					Field:  fmt.Sprintf("Listeners[%d].%s.JWT", i, field),
					Cause:  "the listener's protocol is tcp, so it accepts connections without a token",
					Remedy: `set Protocol = "http" and use an http-route, or remove the JWT`,
					id:     checkID(strings.ToLower(l.Name), field, *p.JWT),
				})
			}
		}
		add("Override", l.Override)
		add("Default", l.Default)
	}
	return all
}

func skippedByRoute(r *HTTPRoute) (all []SkippedCheck) {
	for i := range r.Rules {
		rule := &r.Rules[i]
		add := func(at, service string, f *HTTPFilters) {
			if f.runsExtProc() {
				all = append(all, skippedExtension(at+".Filters.ExtProc", "the external processor", rule.Matches, service))
			}
			if f.ExtAuthz.enabled() {
				all = append(all, skippedExtension(at+".Filters.ExtAuthz", "the external authorizer", rule.Matches, service))
			}
		}
		add(fmt.Sprintf("Rules[%d]", i), "", &rule.Filters)
		for j := range rule.Services {
			add(fmt.Sprintf("Rules[%d].Services[%d]", i, j), rule.Services[j].Name, &rule.Services[j].Filters)
		}
	}
	return all
}

func (x *ExternalAuthz) enabled() bool { return x != nil && x.Enabled }

func (x *HTTPFilters) runsExtProc() bool {
	return slices.ContainsFunc(x.ExtProc, func(f ExternalFilter) bool { return !strings.EqualFold(f.Mode, "disabled") })
}

func (l *APIListener) isTCP() bool { return l.Protocol == "" || strings.EqualFold(l.Protocol, "tcp") }
