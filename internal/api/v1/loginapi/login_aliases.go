package loginapi

import (
	"cmp"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// selectAliases replaces the identity of a listed role with its services in the namespace that the login requests.
func (p *loginPlan) selectAliases(req LoginRequest) error {
	namespace := req.Meta[taskrole.MetaNamespace]
	selected := p.id.InNamespace(namespace)
	if len(selected) == 0 {
		p.steps.Principal = p.id.Principal
		p.steps.Change = `list the task's service.namespace under "roles", or set the task's namespace as ` + taskrole.MetaNamespace +
			" in consulLogin.meta"
		return errs.Errorf(errs.Denied, "Permission denied: %s is listed for no service in namespace %q: %s",
			p.id.Principal, clip(cmp.Or(namespace, tenancy.DefaultName)), p.steps.Change)
	}
	p.id, p.aliases = selected[0], selected[1:]
	return nil
}

// bindAliases adds the links of the further aliases, except those that a namespace rule assigns to another namespace.
func (p *loginPlan) bindAliases(rules *authmethod.Rules, namespace string, bound *authmethod.Bindings) error {
	for _, alias := range p.aliases {
		chosen, err := rules.ChooseNamespace(alias, cmp.Or(alias.Namespace, p.method.Namespace), nil)
		if err != nil {
			return err
		}
		if chosen != namespace {
			continue
		}
		links, err := rules.Bind(alias, nil)
		if err != nil {
			return err
		}
		bound.Add(links)
	}
	return nil
}
