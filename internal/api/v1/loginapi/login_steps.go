package loginapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Limits on the recorded steps of a login.
const (
	maxRules = 256
	maxText  = 2048 // bytes
)

// LoginSteps are the steps of a login up to an error. They contain no secrets.
type LoginSteps struct {
	AuthMethod string // name of the auth method
	Type       string `json:",omitempty"` // of the auth method
	tenancy.Scope
	Allowed        bool              // the login succeeds
	Reason         string            `json:",omitempty"` // why the login was denied
	Cause          authmethod.Cause  `json:",omitempty"` // no-rule, rules or revoked; absent if the denial has another cause
	Unreachable    string            `json:",omitempty"` // the service that did not respond, such as AWS STS
	Change         string            `json:",omitempty"` // a possible solution, if known
	Command        string            `json:",omitempty"` // command for Change
	Principal      string            `json:",omitempty"` // verified principal of the login, if not trusted by the auth method
	Trusted        []string          `json:",omitempty"` // trusted principals of the auth method, for an untrusted principal
	Issuer         *IssuerStep       `json:",omitempty"` // dry runs only: problems of the issuer
	Identity       *LoginIdentity    `json:",omitempty"` // nil without a verified identity
	NamespaceRules []NamespaceStep   `json:",omitempty"` // in order, up to the first match
	BindingRules   []BindingStep     `json:",omitempty"` // the evaluated binding rules
	Omitted        int               `json:",omitempty"` // number of binding rules not shown
	Gains          *LoginPermissions `json:",omitempty"` // nil if the login was denied

	rules         []*authmethod.BindingRule // binding rules to show
	bindVars      []string                  // templates for the variables of the matching templated policies
	proofFinal    bool                      // see authmethod.UsedProof
	revokedPerson string                    // the name under which the login is revoked
	settings      map[string]any            // settings that the auth method needs, see authmethod.Hint
}

// IssuerStep describes a problem of the external server behind an auth method.
type IssuerStep struct {
	Error      string `json:",omitempty"` // why it is unavailable
	ClockAhead string `json:",omitempty"` // clock difference to this server as a duration; negative if the issuer is behind
}

// clockOff is the minimum clock difference to report.
const clockOff = 10 * time.Second

// checkIssuer tests the issuer of the auth method.
func (x *LoginSteps) checkIssuer(ctx context.Context, v authmethod.Verifier) {
	if c, ok := v.(authmethod.Checker); ok {
		if err := c.Check(ctx); err != nil {
			x.Issuer = &IssuerStep{Error: clip(err.Error())}
			return
		}
	}
	if c, ok := v.(authmethod.ClockChecker); ok && c.ClockOffset().Abs() >= clockOff {
		x.Issuer = &IssuerStep{ClockAhead: c.ClockOffset().String()}
	}
}

// LoginIdentity is the identity of a login.
type LoginIdentity struct {
	Principal string            `json:",omitempty"` // such as the ARN of a role
	UniqueID  string            `json:",omitempty"` // the principal's unique ID in AWS
	Account   string            `json:",omitempty"` // the principal's AWS account
	Values    map[string]string // values for selectors and templates, by name; lists are separated by commas
	// ProofUsedBy is the accessor of the token that an earlier login received for the same bearer token.
	ProofUsedBy string `json:",omitempty"`
	// Selector is a suggested selector for this identity. Others describes other matching identities, "" for none.
	Selector string `json:",omitempty"`
	Others   string `json:",omitempty"` // other identities that Selector matches
}

// NamespaceStep is an evaluated namespace rule.
type NamespaceStep struct {
	Selector      string // the rule's condition
	BindNamespace string // the rule's template for the namespace
	Matches       bool   // the selector matches the identity
	Namespace     string `json:",omitempty"` // resulting namespace
	Error         string `json:",omitempty"` // why the rule could not be evaluated
}

// BindingStep is an evaluated binding rule.
type BindingStep struct {
	ID       string // of the binding rule
	Selector string // the rule's condition
	BindType string // what the rule grants, such as service or role
	BindName string // the rule's template for the name
	Matches  bool   // the selector matches the identity
	Name     string `json:",omitempty"` // BindName with the values of the identity
	Variable string `json:",omitempty"` // variable of a templated policy, likewise
	Missing  bool   `json:",omitempty"` // the role or policy does not exist, so the rule has no effect
	Beyond   bool   `json:",omitempty"` // the role has a built-in policy, which only auth methods in the default namespace can grant
	Error    string `json:",omitempty"` // why the rule could not be evaluated
}

// LoginPermissions are the permissions of the login's token.
type LoginPermissions struct {
	tenancy.Scope
	Policies          []acl.Link            `json:",omitempty"` // linked policies
	Roles             []acl.Link            `json:",omitempty"` // linked roles
	ServiceIdentities []acl.ServiceIdentity `json:",omitempty"` // services that the token may act as
	NodeIdentities    []acl.NodeIdentity    `json:",omitempty"` // nodes that the token may act as
	TemplatedPolicies []acl.TemplatedPolicy `json:",omitempty"` // linked templates
	Local             bool                  // valid in this datacenter only
	ExpirationTime    *time.Time            `json:",omitempty"` // absent without an expiry
}

// setIdentity records the identity.
func (x *LoginSteps) setIdentity(tx *state.Tx, id authmethod.Identity) error {
	x.Identity = &LoginIdentity{Principal: id.Principal, UniqueID: id.UniqueID, Account: id.Account, Values: map[string]string{}}
	for name, value := range id.Attributes {
		x.Identity.setValue(name, value)
	}
	maps.Copy(x.Identity.Values, id.Variables)
	x.Identity.Selector, x.Identity.Others = id.ExactSelector()
	used, err := tx.LoginProof(nil, id.Proof)
	if used != nil && id.Proof != "" {
		x.Identity.ProofUsedBy, x.proofFinal = used.AccessorID, used.Final
	}
	return err
}

func (i *LoginIdentity) setValue(name string, value any) {
	switch value := value.(type) {
	case string:
		i.Values[name] = value
	case []string:
		i.Values[name] = strings.Join(value, ",")
	case map[string]string:
		for key, v := range value {
			i.Values[name+"."+key] = v
		}
	case map[string][]string:
		for key, v := range value {
			i.Values[name+"."+key] = strings.Join(v, ",")
		}
	}
}

// chooseNamespace returns the namespace of the token: from the identity or a namespace rule, else own.
func (x *LoginSteps) chooseNamespace(rules *authmethod.Rules, id authmethod.Identity, own string) (string, error) {
	var template string // of the matching rule
	namespace,
		err := rules.ChooseNamespace(id, cmp.Or(id.Namespace, own), func(r authmethod.NamespaceRule, name string, match bool, err error) {
		step := NamespaceStep{Selector: r.Selector, BindNamespace: r.BindNamespace, Matches: match, Namespace: name}
		if match {
			template = r.BindNamespace
		}
		if err != nil {
			step.Error = err.Error()
			x.Change = fmt.Sprintf("exclude this identity in the selector of namespace rule %d, or give it a valid value for %s",
				len(x.NamespaceRules)+1, r.BindNamespace)
		}
		x.NamespaceRules = append(x.NamespaceRules, step)
	})
	return namespace, x.withMissingValue(err, id, template)
}

// bind returns the links of the matching binding rules and records the evaluated rules. s is the scope of the roles and
// policies.
func (x *LoginSteps) bind(tx *state.Tx, rules *authmethod.Rules, id authmethod.Identity, s tenancy.Scope) (authmethod.Bindings, error) {
	all := rules.Binding()
	if len(all) == 0 {
		x.Change = "add a binding rule to the auth method"
		x.Command = x.bindingRuleCommand()
	}
	x.rules = all[:min(len(all), maxRules)]
	x.Omitted = len(all) - len(x.rules)
	var unread error // error of reading the state
	var failed error // of the first rule that fails
	bound, err := rules.Bind(id, func(i int, links authmethod.Bindings, match bool, err error) {
		r := all[i]
		if match && r.BindVars != nil {
			x.bindVars = append(x.bindVars, r.BindVars.Name)
		}
		if err != nil && failed == nil {
			if failed = err; match {
				failed = x.withMissingValue(err, id, r.BindName)
			}
			x.Change = fmt.Sprintf("exclude this identity in the selector of binding rule %s, or give it a valid value for %s", r.ID, r.BindName)
			x.Command = x.tagCommand(r.BindName)
		}
		if i >= len(x.rules) {
			return
		}
		step := newBindingStep(r)
		step.Matches = match
		if err != nil {
			step.Error = err.Error()
		} else {
			unread = errors.Join(unread, step.name(tx, links, r.Scope, s))
		}
		x.BindingRules = append(x.BindingRules, step)
	})
	return bound, cmp.Or(unread, failed, err)
}

func newBindingStep(r *authmethod.BindingRule) BindingStep {
	return BindingStep{ID: r.ID, Selector: r.Selector, BindType: r.BindType, BindName: r.BindName}
}

// complete returns x with all binding rules, including those without evaluation because they cannot match the identity.
// For denied logins only the evaluated rules are stored.
func (x *LoginSteps) complete() LoginSteps {
	out, evaluated := *x, x.BindingRules
	out.BindingRules = make([]BindingStep, 0, len(x.rules))
	for _, r := range x.rules {
		if len(evaluated) > 0 && evaluated[0].ID == r.ID {
			out.BindingRules, evaluated = append(out.BindingRules, evaluated[0]), evaluated[1:]
			continue
		}
		out.BindingRules = append(out.BindingRules, newBindingStep(r))
	}
	return out
}

// name records the resulting name of a rule, and whether the role or policy exists in s. method is the scope of the
// auth method.
func (b *BindingStep) name(tx *state.Tx, links authmethod.Bindings, method, s tenancy.Scope) error {
	for _, names := range [][]string{links.Services, links.Nodes} {
		for _, name := range names {
			b.Name = name
		}
	}
	for _, t := range links.TemplatedPolicies {
		b.Name, b.Variable = t.Template, t.Name
	}
	for _, name := range links.Roles {
		r, exceedsMethod, err := boundRole(tx, method, s, name)
		if err != nil {
			return err
		}
		b.Name, b.Missing, b.Beyond = name, r == nil && !exceedsMethod, exceedsMethod
	}
	for _, name := range links.Policies {
		p, err := tx.PolicyByName(nil, s, name)
		if err != nil {
			return err
		}
		b.Name, b.Missing = name, p == nil
	}
	return nil
}

// explainNoLinks records how a login without any links could get one.
func (x *LoginSteps) explainNoLinks(s tenancy.Scope) {
	if x.AuthMethod == people.Method { // a rule for the one identity would bypass the mapping of roles
		x.setCause(authmethod.CauseRules, "run lictor setup with the file that maps people, which restores their binding rules and roles")
		return
	}

	// A controller needs the policy that was generated for its ECS cluster. With any other link it would log in without its permissions.
	if strings.HasPrefix(x.AuthMethod, ecsstatus.ControllerPrefix) {
		x.Change = "run lictor setup with the file that lists this controller, which restores its binding rule and policy; " +
			"the servers of control-plane restore those of their own controllers"
		x.Command = ""
		return
	}

	for _, b := range x.BindingRules {
		if b.Missing {
			x.Change = fmt.Sprintf("create the %s %q in namespace %q: a binding rule grants it, but it does not exist", b.BindType, b.Name,
				s.Namespace)
			return
		}
		if b.Beyond {
			x.Change = fmt.Sprintf("remove the built-in policies from role %q: "+
				"only an auth method in the default namespace can grant them", b.Name)
			return
		}
	}
	x.Cause = authmethod.CauseNoRule
	if x.Change == "" {
		x.Change = "add a binding rule that matches the identity"
		x.Command = x.bindingRuleCommand()
		for _, r := range x.rules {
			if command := x.tagCommand(r.BindName); command != "" {
				x.Change = "tag the IAM role or user with a value for " + r.BindName + ", or add a binding rule that matches the identity"
				x.Command = command
				return
			}
		}
	}
}

// setCause records the cause of a denial with its solution, in place of those of earlier steps.
func (x *LoginSteps) setCause(cause authmethod.Cause, change string) {
	x.Cause, x.Change, x.Command = cause, change, ""
}

// unverifiedAdvice returns the solution for a failed verification without a hint, "" for a failure of the servers or the client.
func (x *LoginSteps) unverifiedAdvice(err error) string {
	switch kind := errs.KindOf(err); {
	case x.Unreachable != "":
		return finding.IssuerUnreachable.Definition().Remedy
	case kind == errs.Throttled:
		return "let the client retry later"
	case kind == errs.Internal || kind == errs.Unavailable:
		return ""
	}
	return "if the client is yours, check its credentials and its clock, and compare its login with the settings of the auth method"
}

// setDenied records the reason for denying the login.
func (x *LoginSteps) setDenied(err error) {
	x.Allowed, x.Gains = false, nil
	x.Reason = "internal error"
	if errs.KindOf(err) != errs.Internal {
		x.Reason = clip(awsapi.ErrorMessage(err.Error()))
	}
	x.AuthMethod = clip(x.AuthMethod)
}

// setAllowed records the permissions of the login.
func (x *LoginSteps) setAllowed(t acl.Token) {
	x.Allowed = true
	x.Gains = &LoginPermissions{
		Scope: t.Scope, Policies: t.Policies, Roles: t.Roles, ServiceIdentities: t.ServiceIdentities,
		NodeIdentities: t.NodeIdentities, TemplatedPolicies: t.TemplatedPolicies, Local: t.Local, ExpirationTime: t.ExpirationTime,
	}
}

// clip shortens long text.
func clip(text string) string {
	if len(text) > maxText {
		return strings.ToValidUTF8(text[:maxText], "") + "… (" + strconv.Itoa(len(text)) + " bytes)"
	}
	return text
}
