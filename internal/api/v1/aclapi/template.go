package aclapi

import (
	"context"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Templates are the operations on policy templates. All templates are built in. The permission is acl:read.
type Templates struct{ *operation.Backend }

// List returns all templates by name.
func (e *Templates) List(_ context.Context, caller acl.Caller, s tenancy.Scope) (map[string]acl.Template, error) {
	if err := e.Allow(caller, s, acl.ACLRead); err != nil {
		return nil, err
	}
	all := map[string]acl.Template{}
	for _, t := range acl.Templates() {
		all[t.TemplateName] = t
	}
	return all, nil
}

// Read returns a template. An unknown template is errs.Invalid.
func (e *Templates) Read(_ context.Context, caller acl.Caller, s tenancy.Scope, name string) (*acl.Template, error) {
	if err := e.Allow(caller, s, acl.ACLRead); err != nil {
		return nil, err
	}
	t, ok := acl.FindTemplate(name)
	if !ok {
		return nil, errs.Errorf(errs.Invalid, "Invalid templated policy Name: %s", name)
	}
	return &t, nil
}

// Preview returns the policy of a template with variables in s. Invalid variables are errs.Invalid.
func (e *Templates) Preview(_ context.Context, caller acl.Caller, s tenancy.Scope, name string, variables *acl.TemplateVariables) (*acl.Policy, error) {
	if err := e.Allow(caller, s, acl.ACLRead); err != nil {
		return nil, err
	}
	p, err := acl.TemplatedPolicy{TemplateName: name, TemplateVariables: variables}.SynthesizedPolicy(s)
	if err != nil {
		return nil, err
	}
	return &p, nil
}
