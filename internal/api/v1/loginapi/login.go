package loginapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Limits on login requests, which are not authenticated yet.
const (
	maxBearer    = 64 << 10 // bytes
	maxMetaPairs = 64
	maxMetaBytes = 8 << 10 // of all keys and values
	maxLeaseKey  = 1024    // bytes
)

// loginTimeout bounds storing or removing a login's token.
const loginTimeout = 30 * time.Second

// Logins are the operations to create and delete the tokens of auth methods. They need no permission: a login has its
// own evidence, and every token can delete itself.
type Logins struct {
	*operation.Backend
	Verifiers *Verifiers
	Metrics   *telemetry.Metrics // may be nil

	// Rate limits for logins: per source, and per auth method, shared fairly between sources. nil is unlimited.
	SourceRate, MethodRate *limit.Rate

	denied  deniedLogins
	rules   parsedRules
	pending pendingLogins
	tasks   taskLogins
}

// LoginRequest is the body of a login. Scope is the scope of the auth method.
type LoginRequest struct {
	tenancy.Scope
	AuthMethod  string            // name of the auth method
	BearerToken logging.Secret    // the proof of identity
	Meta        map[string]string // part of the token's description
	// IdempotencyKey identifies the purpose of the token, such as a task. A later login of the same identity with the
	// same key gets the same accessor with a new secret.
	IdempotencyKey string
	// Verified is called with the verified principal, even if the login is denied afterwards; may be nil.
	Verified func(principal, session string) `json:"-"`
	Source   string                          `json:"-"` // see limit.SourceOf

	browser *CallbackRequest // replaces BearerToken for browser logins; may be nil
}

const errManyFromSource = "too many logins from this address: try again later"

// Login verifies the bearer token with the auth method, and returns a new token with the links of all matching binding
// rules. It returns a DeniedError that wraps errs.Denied for an unknown auth method or without any links, errs.Invalid
// for an invalid name, or the error of the verifier. A failed or canceled login leaves no token behind.
func (e *Logins) Login(ctx context.Context, req LoginRequest) (*acl.Token, error) {
	if !e.Resolver.Enabled {
		return nil, acl.ErrDisabled
	}
	if err := e.SourceRate.Allow(req.Source, errManyFromSource); err != nil {
		return nil, err
	}
	begun := time.Now()
	p, err := e.plan(limit.WithSource(ctx, req.Source), req, nil)
	var t *acl.Token
	if err == nil {
		t, err = e.issue(ctx, p)
	}
	e.measure(p, begun, err)
	e.noteTaskLogin(req, p, err)
	if err == nil {
		e.denied.resolve(p)
	}
	if early := (*limit.ThrottledError)(nil); err == nil || errors.As(err, &early) {
		return t, err
	}
	return nil, e.denied.add(e.Time(), req.Source, &p.steps, err)
}

// measure records the metrics of a login. Unknown method names are combined, since callers choose them.
func (e *Logins) measure(p *loginPlan, begun time.Time, err error) {
	method, outcome := "unknown", "ok"
	if p.method != nil {
		method = p.method.Name
	}
	if err != nil {
		outcome = errs.KindOf(err).String()
	}
	e.Metrics.Since("acl.authmethod.login", begun,
		telemetry.Label{Name: "method", Value: method}, telemetry.Label{Name: "outcome", Value: outcome})
}

// loginPlan is the result of a login before storing its token.
type loginPlan struct {
	method   *authmethod.Method
	verifier authmethod.Verifier
	terms    authmethod.LoginPolicy
	id       authmethod.Identity
	aliases  []authmethod.Identity // further identities whose links the token gets
	token    acl.Token
	lease    lease // purpose of the token
	steps    LoginSteps
}

// plan creates the token of a login. givenIdentity returns the identity for a dry run; if nil, the bearer token is verified.
// The plan is never nil, and contains the steps up to an error.
func (e *Logins) plan(ctx context.Context, req LoginRequest, givenIdentity func(authmethod.Verifier) (authmethod.Identity, error)) (*loginPlan, error) {
	p := &loginPlan{steps: LoginSteps{AuthMethod: req.AuthMethod, Scope: req.Scope}}
	if err := req.check(); err != nil {
		return p, err
	}
	m, err := authMethodOf(e.Store.Read(), req)
	if err != nil {
		p.steps.Change = "check the name and the namespace of the auth method, or create it"
		return p, err
	}
	p.method, p.steps.AuthMethod, p.steps.Type = m, m.Name, m.Type
	if givenIdentity == nil {
		if err := e.MethodRate.AllowFair(m.Partition+"/"+m.Namespace+"/"+m.Name, req.Source, "", "too many logins with this auth method: try again later"); err != nil {
			return p, err
		}
	}
	if p.verifier, err = e.Verifiers.Of(m); err != nil {
		return p, err
	}
	if p.terms, err = m.LoginPolicy(); err != nil {
		return p, err
	}
	if givenIdentity != nil {
		p.id, err = givenIdentity(p.verifier)
	} else {
		begun := time.Now()
		p.id, err = req.verify(ctx, m, p.verifier)
		p.steps.Unreachable = unreachable(ctx, m, err, time.Since(begun))
	}
	if err != nil {
		hint := authmethod.HintOf(err)
		if req.Verified != nil && hint.Principal != "" {
			req.Verified(hint.Principal, hint.Session)
		}
		p.steps.setHint(m, hint)
		if p.steps.Change == "" && givenIdentity == nil {
			p.steps.Change = p.steps.unverifiedAdvice(err)
		}
		return p, p.explainUnbound(err)
	}
	if req.Verified != nil {
		req.Verified(p.id.Principal, p.id.Variables["session_name"])
	}
	if err := p.selectAliases(req); err != nil {
		return p, err
	}
	tx := e.Store.Read()
	if err := p.steps.setIdentity(tx, p.id); err != nil {
		return p, err
	}
	now, err := authMethodOf(tx, req)
	if err != nil {
		return p, err
	}
	if now != m {
		return p, errs.Errorf(errs.Unavailable, "auth method %q was changed during the login: log in again", m.Name)
	}
	errRules := e.bind(tx, p)
	p.token.AuthMethod = m.Name // also if the rules have failed
	p.token.Description = req.describe()
	p.namePrincipal()
	p.token.SetHash()

	// A revocation is reported first, since no change of the rules would admit that login.
	if err := p.bindTask(tx); err != nil {
		return p, err
	}
	if err := p.checkPerson(tx); err != nil {
		return p, err
	}
	if errRules != nil {
		p.steps.Cause = cmp.Or(p.steps.Cause, authmethod.CauseRules)
		return p, e.missingAttributesError(tx, p, errRules)
	}
	if givenIdentity == nil {
		err = p.checkTerms(req)
	}
	return p, err
}

// missingAttributesError returns a more specific error if the rules need attributes that this kind of evidence cannot
// prove, else err.
func (e *Logins) missingAttributesError(tx *state.Tx, p *loginPlan, err error) error {
	if p.id.Provable == nil {
		return err
	}
	if why := e.checkProvable(tx, p.method, *p.id.Provable); why != nil {
		p.steps.setCause(authmethod.CauseRules, "log in with a signed AWS request, or change the rule: "+why.Error())
		return why
	}
	return err
}

// checkTerms applies the restrictions of the method's LoginPolicy that need a verified identity: single use and leases.
func (p *loginPlan) checkTerms(req LoginRequest) error {
	if p.terms.SingleUseTokens && p.id.Proof == "" {
		p.steps.Change = "log in with a bearer token whose reuse can be detected, or else disable SingleUseTokens on the auth method"
		return errs.Errorf(errs.Denied,
			"Permission denied: auth method %q cannot detect the reuse of this bearer token: disable SingleUseTokens on it", p.method.Name)
	}
	key := req.leaseKey(p.terms)
	if key == "" {
		return nil
	}
	if p.id.UniqueID == "" {
		p.steps.Change = "log in without IdempotencyKey, and without the Meta that the auth method's LeaseMetaKey names"
		return errs.Errorf(errs.Invalid,
			"auth method %q reports no unique ID for the caller, so the login cannot use IdempotencyKey or LeaseMetaKey", p.method.Name)
	}
	p.lease = lease{key: key, replaces: req.IdempotencyKey != ""}
	return nil
}

// check applies the size limits of a request.
func (req *LoginRequest) check() error {
	if len(req.BearerToken) > maxBearer {
		return errs.Errorf(errs.Invalid, "BearerToken is longer than %d bytes", maxBearer)
	}
	if len(req.IdempotencyKey) > maxLeaseKey {
		return errs.Errorf(errs.Invalid, "IdempotencyKey is longer than %d bytes", maxLeaseKey)
	}
	if len(req.Meta) > maxMetaPairs {
		return errs.Errorf(errs.Invalid, "Meta has more than %d pairs", maxMetaPairs)
	}
	size := 0
	for k, v := range req.Meta {
		size += len(k) + len(v)
	}
	if size > maxMetaBytes {
		return errs.Errorf(errs.Invalid, "Meta is longer than %d bytes", maxMetaBytes)
	}
	return nil
}

func authMethodOf(tx *state.Tx, req LoginRequest) (*authmethod.Method, error) {
	m, err := tx.AuthMethod(nil, req.Scope, req.AuthMethod)
	if err == nil && m == nil {
		err = errs.Errorf(errs.Denied, "%w: auth method %q not found", acl.ErrNoSuch, req.AuthMethod)
	}
	return m, err
}

// bind creates the token for the identity of the plan, without a description.
func (e *Logins) bind(tx *state.Tx, p *loginPlan) error {
	m := p.method
	t := acl.Token{
		AccessorID:          uuid.New(),
		SecretID:            logging.Secret(uuid.New()),
		Local:               m.Local(),
		AuthMethod:          m.Name,
		AuthMethodNamespace: m.Namespace,
		CreateTime:          e.Time().UTC(),
		Scope:               m.Scope,
		Listed:              p.id.Listed,
	}
	if m.MaxTokenTTL > 0 && !p.id.Weaker {
		end := t.CreateTime.Add(m.MaxTokenTTL)
		t.ExpirationTime = &end
	}
	t.Name, _ = m.TokenName() // the response to the write of m had a warning
	rules, err := e.rules.of(tx, m, p.id)
	if err != nil {
		return err
	}
	if t.Namespace, err = p.steps.chooseNamespace(rules, p.id, m.Namespace); err != nil {
		return err
	}
	if err := tx.CheckScope(t.Scope); err != nil {
		p.steps.Change = fmt.Sprintf("create the namespace %q", t.Namespace)
		return err
	}
	bound, err := p.steps.bind(tx, rules, p.id, t.Scope)
	if err != nil {
		return err
	}
	if err := p.bindAliases(rules, t.Namespace, &bound); err != nil {
		return err
	}
	if err := e.link(tx, m, &t, bound); err != nil {
		p.steps.explainNoLinks(t.Scope)
		return err
	}
	p.token = t
	err = p.token.CheckIdentities()
	if err != nil {
		p.steps.Change = "correct the binding rule that grants this, or exclude the identity in its selector"
	}
	return p.steps.withMissingValue(err, p.id, p.steps.bindVars...)
}

// link adds the links in bound to t. Roles and policies are looked up in the token's namespace; missing ones, and roles
// m may not grant, are skipped. It returns errs.Denied if no links remain.
func (e *Logins) link(tx *state.Tx, m *authmethod.Method, t *acl.Token, bound authmethod.Bindings) error {
	for _, name := range bound.Roles {
		r, _, err := boundRole(tx, m.Scope, t.Scope, name)
		if err != nil {
			return err
		}
		if r != nil {
			t.Roles = operation.AddLink(t.Roles, r.ID, r.Name)
		}
	}
	for _, name := range bound.Policies {
		p, err := tx.PolicyByName(nil, t.Scope, name)
		if err != nil {
			return err
		}
		if p != nil {
			t.Policies = operation.AddLink(t.Policies, p.ID, p.Name)
		}
	}
	for _, name := range bound.Services {
		t.ServiceIdentities = append(t.ServiceIdentities, acl.ServiceIdentity{ServiceName: name})
	}
	for _, name := range bound.Nodes {
		t.NodeIdentities = append(t.NodeIdentities, acl.NodeIdentity{NodeName: name, Datacenter: e.Resolver.Datacenter})
	}
	for _, b := range bound.TemplatedPolicies {
		t.TemplatedPolicies = append(t.TemplatedPolicies, boundTemplate(b))
	}
	if len(t.Roles)+len(t.Policies)+len(t.ServiceIdentities)+len(t.NodeIdentities)+len(t.TemplatedPolicies) == 0 {
		return errs.New(errs.Denied, "Permission denied")
	}
	return nil
}

// boundTemplate is templatedPolicy for a login: an upper-case value of the identity is lowered if the template requires
// lower case, as for service names.
func boundTemplate(b authmethod.TemplatedBinding) acl.TemplatedPolicy {
	p := templatedPolicy(b)
	if _, err := p.SynthesizedPolicy(tenancy.Default); err != nil {
		b.Name = authmethod.LowerASCII(b.Name)
		p = templatedPolicy(b)
	}
	return p
}

// boundRole returns the role named name in s, or nil. method is the scope of the auth method. acl:write in this scope
// is sufficient to control logins, so the method must not grant roles with policies that could not be linked there;
// exceedsMethod reports such a role.
func boundRole(tx *state.Tx, method, s tenancy.Scope, name string) (r *acl.Role, exceedsMethod bool, err error) {
	if r, err = tx.RoleByName(nil, s, name); r == nil || err != nil {
		return nil, false, err
	}
	reached, err := operation.LinkedPolicies(tx, s, r.Policies, nil)
	if err != nil {
		return nil, false, err
	}
	if slices.ContainsFunc(reached, func(p *acl.Policy) bool { return p.Scope != s && p.Scope != method }) {
		return nil, true, nil
	}
	return r, false, nil
}

// describe returns the description of the login's token.
func (req *LoginRequest) describe() string {
	text := "token created via login"
	if req.browser != nil {
		text = "token created via OIDC login"
	}
	if len(req.Meta) == 0 {
		return text
	}
	pairs, _ := json.Marshal(req.Meta) // json.Marshal sorts the keys and cannot fail for strings
	return text + ": " + string(pairs)
}

// issue stores the plan's token and returns it. A proposed command cannot be canceled, so the write continues after the
// end of ctx. If ctx has ended, or the result of the write is unknown, the token is removed.
func (e *Logins) issue(ctx context.Context, p *loginPlan) (*acl.Token, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	stored := p.token
	stored.Policies, stored.Roles = operation.IDsOnly(p.token.Policies), operation.IDsOnly(p.token.Roles)
	write, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginTimeout)
	defer cancel()
	index, err := e.propose(write, p, &stored)
	p.token.AccessorID = stored.AccessorID
	if err == nil {
		err = cmp.Or(ctx.Err(), e.checkMapping(p))
	}
	if err != nil {
		e.remove(ctx, p.token)
		return nil, err
	}
	p.token.CreateIndex, p.token.ModifyIndex = index, index
	return &p.token, nil
}

// remove deletes t, as far as this server can.
func (e *Logins) remove(ctx context.Context, t acl.Token) {
	write, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginTimeout)
	defer cancel()
	_, _ = e.Raft.Propose(write, fsm.LoginUndo{SecretID: t.SecretID})
}

// Logout deletes the caller's token. secret is the secret sent with the request. It returns errs.Unauthorized without a
// secret, and errs.Denied for a token not created by a login.
func (e *Logins) Logout(ctx context.Context, caller acl.Caller, secret logging.Secret) error {
	if !e.Resolver.Enabled {
		return acl.ErrDisabled
	}
	if secret == "" {
		return errs.New(errs.Unauthorized, "Supplied token does not exist")
	}
	t := caller.Token
	if t == nil || t.AuthMethod == "" {
		return errs.New(errs.Denied, "Permission denied: token wasn't created via login")
	}
	_, err := e.Raft.Propose(ctx, fsm.TokenDelete{Scope: t.Scope, AccessorID: t.AccessorID})
	return err
}
