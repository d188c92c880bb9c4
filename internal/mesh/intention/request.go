package intention

import (
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// ByRequest reports whether i decides about requests, and not about a connection as a whole.
func (i *Intention) ByRequest() bool {
	return len(i.Permissions) > 0 || i.JWT != nil && i.Action == configentry.Allow
}

// NameMethods reports whether one of the intentions depends on the method of a request.
func NameMethods(all []Intention) bool {
	isMethod := func(h configentry.HeaderPermission) bool { return strings.EqualFold(h.Name, ":method") }
	return anyPermission(all, func(p *configentry.HTTPPermission) bool {
		return len(p.Methods) > 0 || slices.ContainsFunc(p.Header, isMethod)
	})
}

// NamePaths reports whether one of the intentions depends on the path of a request.
func NamePaths(all []Intention) bool {
	isPath := func(h configentry.HeaderPermission) bool { return strings.EqualFold(h.Name, ":path") }
	return anyPermission(all, func(p *configentry.HTTPPermission) bool {
		return p.PathExact != "" || p.PathRegex != "" || len(p.PathPrefix) > len("/") || slices.ContainsFunc(p.Header, isPath)
	})
}

func anyPermission(all []Intention, matches func(*configentry.HTTPPermission) bool) bool {
	for i := range all {
		for _, p := range all[i].Permissions {
			if p.HTTP != nil && matches(p.HTTP) {
				return true
			}
		}
	}
	return false
}

// AllowWithoutJWT reports whether one of the results of Enforced allows any request without a token.
func AllowWithoutJWT(enforced []Intention) bool {
	open := func(p configentry.Permission) bool { return p.Action == configentry.Allow && p.JWT == nil }
	return slices.ContainsFunc(enforced, func(i Intention) bool {
		return i.Action == configentry.Allow || slices.ContainsFunc(i.Permissions, open)
	})
}

// Enforced returns intentions in the form for proxies: the JWT requirement of an entry is moved into the permissions of
// each source. A request without the required token is denied, also if the default policy is allow.
func Enforced(all []Intention, defaultAllow bool) []Intention {
	out := slices.Clone(all)
	for n := range out {
		out[n].SourceSamenessGroup = "" // the source is a member
		out[n].enforce(defaultAllow)
	}
	return out
}

func (i *Intention) enforce(defaultAllow bool) {
	if !i.ByRequest() {
		i.JWT = nil // a deny intention needs no token
		return
	}
	list := slices.Clone(i.Permissions)
	var rest []configentry.Permission // for requests without a match in list
	for n := range list {
		p := &list[n]
		if p.Action != configentry.Allow {
			continue
		}
		if p.JWT == nil {
			p.JWT = i.JWT
		}
		if p.JWT != nil && defaultAllow {
			rest = append(rest, configentry.Permission{Action: configentry.Deny, HTTP: p.HTTP})
		}
	}
	if i.JWT != nil && (defaultAllow || len(list) == 0) {
		rest = []configentry.Permission{{Action: configentry.Allow, JWT: i.JWT}, {Action: configentry.Deny}}
	}
	i.Action, i.Permissions = "", append(list, rest...)
}

// RequestDecision is the decision of intentions about a request.
type RequestDecision struct {
	Decision
	Permission int                          // index of the deciding permission in By; -1 is none: By itself, or the default
	Tokens     []configentry.JWTRequirement // all tokens required by the permission
}

// EvaluateRequest returns whether source may send an HTTP request to destination. has reports whether the request has a
// token. The other parameters are as in Decide.
func EvaluateRequest(source, destination configentry.Service, intentions []Intention, defaultAllow bool, r *configentry.Request, has func(*configentry.JWTRequirement) bool) RequestDecision {
	out := RequestDecision{Decision: Evaluate(source, destination, intentions, defaultAllow), Permission: -1}
	if out.By == nil || !out.By.ByRequest() {
		return out
	}
	out.Allowed = defaultAllow
	enforced := *out.By
	enforced.enforce(defaultAllow)
	for n, p := range enforced.Permissions {
		tokens := enforced.Tokens(&p)
		if p.HTTP.Mismatch(r) != "" || slices.ContainsFunc(tokens, func(t configentry.JWTRequirement) bool { return !has(&t) }) {
			continue
		}
		out.Allowed, out.Tokens = p.Action == configentry.Allow, tokens
		if n < len(out.By.Permissions) {
			out.Permission = n
		}
		return out
	}
	return out
}

// Tokens returns the JWT requirements for a permission of i.
func (i *Intention) Tokens(p *configentry.Permission) (all []configentry.JWTRequirement) {
	if p.JWT != nil {
		all = append(all, *p.JWT)
	}
	if p.Action == configentry.Allow && i.JWT != nil && !reflect.DeepEqual(p.JWT, i.JWT) {
		all = append(all, *i.JWT)
	}
	return all
}
