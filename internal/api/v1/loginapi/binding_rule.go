package loginapi

import (
	"context"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var errNoBindingRule = errs.Errorf(errs.NotFound, "Requested binding rule does not exist: %w", acl.ErrNoSuch)

// BindingRules are the operations on binding rules.
type BindingRules struct {
	*operation.Backend
	Verifiers *Verifiers
}

// BindingRuleRead is a request for a binding rule.
type BindingRuleRead struct {
	tenancy.Scope
	ID string
	operation.Read
}

// BindingRuleList is a request for the binding rules of a namespace, or with "*" of all namespaces in a partition.
// AuthMethod, if set, limits the list to a single auth method.
type BindingRuleList struct {
	tenancy.Scope
	AuthMethod string
	operation.Read
}

// Create creates a binding rule and returns the stored rule. It needs acl:write in the rule's scope, and returns
// errs.Invalid for an invalid r.
func (e *BindingRules) Create(ctx context.Context, caller acl.Caller, r authmethod.BindingRule) (*authmethod.BindingRule, error) {
	if err := e.Allow(caller, r.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if r.ID != "" {
		return nil, errs.New(errs.Invalid, "BindingRule ID in URL and payload do not match")
	}
	r.ID = uuid.New()
	return e.create(ctx, r)
}

// Import is Create with the ID in r. It also needs the permission of operation.KeptID.
func (e *BindingRules) Import(ctx context.Context, caller acl.Caller, r authmethod.BindingRule) (_ *authmethod.BindingRule, err error) {
	if err := e.Allow(caller, r.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if r.ID, err = operation.KeptID(e.Store.Read(), caller, r.ID); err != nil {
		return nil, err
	}
	return e.create(ctx, r)
}

func (e *BindingRules) create(ctx context.Context, r authmethod.BindingRule) (*authmethod.BindingRule, error) {
	tx := e.Store.Read()
	if err := tx.CheckScope(r.Scope); err != nil {
		return nil, err
	}
	return e.save(ctx, tx, r, 0)
}

// Update replaces the binding rule with the given ID by r, except for its auth method. It needs acl:write in the scope. With cas the stored rule must have that ModifyIndex.
func (e *BindingRules) Update(ctx context.Context, caller acl.Caller, id string, r authmethod.BindingRule, cas *uint64) (*authmethod.BindingRule, error) {
	if err := e.Allow(caller, r.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if r.ID != "" && !strings.EqualFold(r.ID, id) {
		return nil, errs.New(errs.Invalid, "BindingRule ID in URL and payload do not match")
	}
	if !uuid.Valid(id) {
		return nil, errs.Errorf(errs.Invalid, "Binding Rule ID invalid UUID: the ID in the URL must be a full UUID, not %q", id)
	}
	r.ID = strings.ToLower(id)
	return operation.RetryOnConflict(func() (*authmethod.BindingRule, error) { return e.update(ctx, r, cas) })
}

func (e *BindingRules) update(ctx context.Context, r authmethod.BindingRule, cas *uint64) (*authmethod.BindingRule, error) {
	tx := e.Store.Read()
	old, err := tx.BindingRule(nil, r.Scope, r.ID)
	if err != nil {
		return nil, err
	}
	if old == nil {
		return nil, reason.With(reason.ACLObjectNotFound, errs.Errorf(errs.Invalid, "cannot find binding rule %s", r.ID))
	}
	if err := operation.CheckIndex(cas, old.ModifyIndex); err != nil {
		return nil, err
	}
	if r.AuthMethod == "" {
		r.AuthMethod = old.AuthMethod
	}
	if !strings.EqualFold(r.AuthMethod, old.AuthMethod) {
		return nil, errs.New(errs.Invalid, "the AuthMethod field of an Binding Rule is immutable")
	}
	return e.save(ctx, tx, r, old.ModifyIndex)
}

// save validates r against its auth method, stores r, and returns the stored rule.
func (e *BindingRules) save(ctx context.Context, tx *state.Tx, r authmethod.BindingRule, ifIndex uint64) (*authmethod.BindingRule, error) {
	if err := e.check(tx, &r); err != nil {
		return nil, err
	}
	if _, err := e.Raft.Propose(ctx, fsm.BindingRuleSet{Rule: r, IfIndex: ifIndex}); err != nil {
		return nil, err
	}
	stored, err := e.Store.Read().BindingRule(nil, r.Scope, r.ID)
	if err == nil && stored == nil {
		err = errNoBindingRule
	}
	return stored, err
}

// check validates r and sets the name of its auth method to the stored spelling.
func (e *BindingRules) check(tx *state.Tx, r *authmethod.BindingRule) error {
	if r.AuthMethod == "" {
		return errs.New(errs.Invalid, "Invalid Binding Rule: no AuthMethod is set")
	}
	m, err := tx.AuthMethod(nil, r.Scope, r.AuthMethod)
	if err != nil {
		return err
	}
	if m == nil {
		return errs.Errorf(errs.Invalid, "cannot find auth method with name %q", r.AuthMethod)
	}
	r.AuthMethod = m.Name
	verifier, err := e.Verifiers.Of(m)
	if err != nil {
		return err
	}
	example := verifier.Example()
	if err := authmethod.ValidateRule(*r, example); err != nil {
		return err
	}
	links, err := r.Links(example)
	if err != nil {
		return err
	}
	for _, b := range links.TemplatedPolicies {
		if err := checkTemplatedBinding(b); err != nil {
			return err
		}
	}
	return nil
}

// checkTemplatedBinding validates the template and variable of a rule of type templated-policy.
func checkTemplatedBinding(b authmethod.TemplatedBinding) error {
	const invalid = "Invalid Binding Rule: invalid BindName or BindVars: failed to validate bindType \"templated-policy\": "
	if _, cached := acl.FindTemplate(b.Template); !cached {
		return errs.Errorf(errs.Invalid, invalid+"Bind name for templated-policy bind type does not match existing template name: %s", b.Template)
	}
	if _, err := templatedPolicy(b).SynthesizedPolicy(tenancy.Default); err != nil {
		return errs.Errorf(errs.Invalid, invalid+"templated policy failed validation: %w", err)
	}
	return nil
}

// templatedPolicy returns the templated policy of a token for b.
func templatedPolicy(b authmethod.TemplatedBinding) acl.TemplatedPolicy {
	p := acl.TemplatedPolicy{TemplateName: b.Template}
	if b.Name != "" {
		p.TemplateVariables = &acl.TemplateVariables{Name: b.Name}
	}
	return p
}

// Read returns a binding rule. It needs acl:read in the scope, and returns errs.NotFound for an unknown rule.
func (e *BindingRules) Read(ctx context.Context, caller acl.Caller, req BindingRuleRead) (*authmethod.BindingRule, operation.Meta, error) {
	if err := e.Allow(caller, req.Scope, acl.ACLRead); err != nil {
		return nil, operation.Meta{}, err
	}
	id, err := operation.LookupID("binding rule", req.ID)
	if err != nil {
		return nil, operation.Meta{}, err
	}
	var out *authmethod.BindingRule
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		err := e.Allow(caller, req.Scope, acl.ACLRead)
		if err != nil {
			return 0, err
		}
		out, err = tx.BindingRule(ws, req.Scope, id)
		if err == nil && out == nil {
			err = errNoBindingRule
		}
		return tx.LastIndex(state.TableBindingRules), err
	})
	return out, meta, err
}

// List returns binding rules sorted by ID. It needs acl:read.
func (e *BindingRules) List(ctx context.Context, caller acl.Caller, req BindingRuleList) ([]authmethod.BindingRule, operation.Meta, error) {
	var out []authmethod.BindingRule
	var filtered bool
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := e.AllowList(caller, req.Scope); err != nil {
			return 0, err
		}
		rows, err := tx.BindingRules(ws, req.Scope, req.AuthMethod)
		if err != nil {
			return 0, err
		}
		rows, filtered = operation.Readable(caller, rows, func(r *authmethod.BindingRule) tenancy.Scope { return r.Scope })
		out = make([]authmethod.BindingRule, 0, len(rows))
		for _, r := range rows {
			out = append(out, *r)
		}
		return tx.LastIndex(state.TableBindingRules), nil
	})
	meta.FilteredByACLs = filtered
	return out, meta, err
}

// Delete removes a binding rule. Existing tokens keep their links. The permission is acl:write in the scope. The error
// for an unknown rule is errs.NotFound.
func (e *BindingRules) Delete(ctx context.Context, caller acl.Caller, s tenancy.Scope, id string, cas *uint64) error {
	if err := e.Allow(caller, s, acl.ACLWrite); err != nil {
		return err
	}
	id, err := operation.LookupID("binding rule", id)
	if err != nil {
		return err
	}
	r, err := e.Store.Read().BindingRule(nil, s, id)
	if err != nil {
		return err
	}
	if r == nil {
		return reason.With(reason.ACLObjectNotFound, errs.New(errs.NotFound, "Cannot find binding rule to delete"))
	}
	stored := func(tx *state.Tx) (*authmethod.BindingRule, error) { return tx.BindingRule(nil, s, id) }
	return operation.ProposeIf(ctx, e.Raft, fsm.BindingRuleDelete{Scope: s, ID: id}, cas, stored)
}
