package reviewapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
)

var tokenLines = []review.ID{
	review.AnonymousToken, review.EmergencyToken, review.AdminTokens, review.TokenExpiry, review.UnusedTokens, review.TaskTokens,
	review.SetupDrift, review.StaticTokens, review.LoginTokens,
}

func hasPolicy(t *acl.Token, id string) bool {
	return slices.ContainsFunc(t.Policies, func(l acl.Link) bool { return l.ID == id })
}

// ofServers reports whether the servers use a token for their own work.
func (r *request) ofServers(accessor string) bool {
	return slices.ContainsFunc(r.servers, func(s Server) bool { return slices.Contains(s.Settings.OwnTokens, accessor) })
}

func (r *request) checkTokens(ctx context.Context) error {
	if !r.Resolver.Enabled {
		r.Report(finding.TokensNotReviewed, "cluster", nil, tokenLines...)
		return nil
	}
	facts, err := r.facts(ctx)
	if err != nil {
		return err
	}
	r.checkAccess(facts)
	if err := r.listCallers(facts); err != nil {
		return err
	}

	emergency, unconfirmed := r.identifyManagement(facts.Tokens)
	var servers, others []*acl.Token
	for _, t := range facts.Tokens {
		switch {
		case t.AccessorID == acl.AnonymousAccessor:
			r.checkAnonymous(t)
		case slices.Contains(emergency, t) || slices.Contains(unconfirmed, t):
		case r.ofServers(t.AccessorID):
			servers = append(servers, t)
		default:
			others = append(others, t)
		}
	}
	r.Examined("its policies, roles and namespace, and prepared queries", review.AnonymousToken)
	r.Examined(fmt.Sprintf("%s, besides %d for emergencies and %d of servers", plural.Count(len(others), "token"), len(emergency),
		len(servers)), review.TokenExpiry, review.AdminTokens)
	r.checkExpiry(others)
	r.checkAdmins(others)
	if r.tokens != nil {
		r.checkStatic(servers, others)
	}
	return errors.Join(r.checkEmergency(slices.Concat(emergency, unconfirmed)), r.checkUnused(others), r.checkRevokedPeople(facts.Tokens))
}

// controllerPolicy is the policy that controllers give to the anonymous token.
const controllerPolicy = "anonymous-token-policy"

func (r *request) checkAnonymous(t *acl.Token) {
	granted := r.tokens[t.AccessorID]
	report := func(code finding.Code, subject string, permissions []access.Permission) {
		text := access.Highest(permissions)
		if text == "" {
			return
		}
		values := tokenValues(t, finding.Values{"permissions": text, "policy": controllerPolicy, review.Extent: permissions})
		r.Report(code, subject, values, review.AnonymousToken)
		if adminPermission(permissions) != "" {
			r.Report(code, subject, values, review.AdminTokens)
		}
	}

	code := finding.AnonymousHasPermissions
	links := len(t.Policies) + len(t.Roles) + len(t.ServiceIdentities) + len(t.NodeIdentities) + len(t.TemplatedPolicies)
	if p, _ := r.tx.PolicyByName(nil, t.Scope, controllerPolicy); p != nil && links == 1 && hasPolicy(t, p.ID) {
		code = finding.AnonymousHasControllerPolicy
	}
	report(code, "anonymous", granted.Own)
	report(finding.NamespaceGrantsAnonymous, "namespace default", granted.Defaults)
}

// failToken adds a finding about t.
func (r *request) failToken(code finding.Code, t *acl.Token, values finding.Values, id review.ID) {
	r.Add(r.tokenFinding(code, t, values), id)
}

// tokenFinding returns a finding whose acceptance is bound to the permissions of t.
func (r *request) tokenFinding(code finding.Code, t *acl.Token, values finding.Values) finding.Finding {
	f := finding.New(code, finding.Subject{Name: t.AccessorID, Scope: t.Scope}, tokenValues(t, values))
	f.Key = fmt.Sprint(r.tokens[t.AccessorID].All)
	return f
}

// tokenValues returns the values of a finding about t. A command always has the scope, since the user's environment can name another.
func tokenValues(t *acl.Token, more finding.Values) finding.Values {
	values := finding.Values{"accessor": t.AccessorID, "partition": t.Partition, "namespace": t.Namespace, "description": ""}
	if t.Description != "" {
		values["description"] = fmt.Sprintf(" (%.80q)", t.Description)
	}
	maps.Copy(values, more)
	return values
}

// methodOf returns the qualified name of the auth method of a login's token.
func methodOf(t *acl.Token) string {
	scope := t.Scope
	if t.AuthMethodNamespace != "" {
		scope.Namespace = t.AuthMethodNamespace
	}
	return qualified(scope, t.AuthMethod)
}

func (r *request) checkExpiry(tokens []*acl.Token) {
	ofTasks := map[string]int{} // by auth method, since accessors change with each deployment
	for _, t := range tokens {
		switch {
		case t.ExpirationTime != nil && t.ExpirationTime.Sub(r.report.Time) <= review.MaxLifetime:
		case t.ExpirationTime != nil:
			r.failToken(finding.TokenLastsTooLong, t, finding.Values{"date": date(*t.ExpirationTime)}, review.TokenExpiry)
		case t.Task() != "":
			ofTasks[methodOf(t)]++
		default:
			r.failToken(finding.TokenNeverExpires, t, nil, review.TokenExpiry)
		}
	}
	for method, n := range ofTasks {
		values := finding.Values{"tokens": plural.Count(n, "token"), review.Extent: method}
		r.Report(finding.TaskTokensNeverExpire, method, values, review.TokenExpiry)
	}
}

func (r *request) checkAdmins(tokens []*acl.Token) {
	for _, t := range tokens {
		if granted := adminPermission(r.tokens[t.AccessorID].All); granted != "" && t.AuthMethod == "" {
			r.failToken(finding.StaticAdminToken, t, finding.Values{"permission": granted}, review.AdminTokens)
		}
	}
}

// adminPermission returns a permission with which one can create tokens, replace the root, or decide about calls, "" for none.
func adminPermission(permissions []access.Permission) string {
	for _, p := range []acl.Permission{acl.ACLWrite, acl.OperatorWrite, acl.IntentionWrite, acl.RoutingWrite, acl.RevocationWrite} {
		if access.Allows(permissions, p.Resource.String(), p.Access) {
			return p.String()
		}
	}
	return ""
}

func date(t time.Time) string { return t.UTC().Format(time.DateOnly) }
