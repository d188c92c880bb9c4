package acl

import (
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Rules is a parsed rule document. It is immutable; the zero value has no rules.
type Rules struct {
	rules []rule
}

// rule is a statement of a document. It applies to partitions and namespaces, as far as the document names them, and to
// a label or a prefix of labels.
type rule struct {
	at         position
	keyword    string // as in the document, lower case
	partition  selector
	namespace  selector
	resource   Resource
	prefix     bool
	label      string
	access     Access // Unset for a partition or namespace block without a policy
	intentions Access // Unset if the rule does not say
}

// selector selects partitions or namespaces. The zero value selects the policy's own.
type selector struct {
	how  how
	name string
}

type how uint8

const (
	own how = iota
	exactly
	withPrefix
)

// is reports whether the selector chooses name and nothing else.
func (s selector) is(name string) bool { return s.how == exactly && s.name == name }

// describe returns a description of the selection, for a kind such as "namespace".
func (s selector) describe(kind string) string {
	if s.how == withPrefix {
		kind += "_prefix"
	}
	return kind + " \"" + s.name + "\""
}

// ParseRules parses the text of a policy, HCL 1 or JSON. Empty text has no rules. Unknown words and keys that are
// repeated with another value are errs.Invalid with key and position. The limits are MaxRulesBytes, MaxRulesNesting
// and MaxRules. Rules that depend on the policy's scope are checked by Check.
func ParseRules(text string) (*Rules, error) {
	items, err := parseItems(text)
	if err != nil {
		return nil, likelyCause(text, err)
	}
	var r reader
	if err := r.body(items, place{level: atTop}); err != nil {
		return nil, likelyCause(text, err)
	}
	return &Rules{rules: r.rules}, nil
}

// selectors returns the partitions and namespaces to which the rule applies in a policy of s. Inside a partition block,
// rules without a namespace block apply to the default namespace.
func (r *rule) selectors(s tenancy.Scope) (partition, namespace selector) {
	partition, namespace = r.partition, r.namespace
	if namespace.how == own {
		namespace = selector{exactly, tenancy.DefaultName}
		if partition.how == own {
			namespace.name = s.Namespace
		}
	}
	if partition.how == own {
		partition = selector{exactly, s.Partition}
	}
	return partition, namespace
}

// Check validates the rules for a policy in s: policies outside the default partition can only have rules for their own
// partition, policies outside the default namespace for their own namespace, and some resources are limited to the
// default ones. It returns errs.Invalid with the rule and the position.
func (r *Rules) Check(s tenancy.Scope) error {
	for i := range r.rules {
		if err := r.rules[i].check(s); err != nil {
			return err
		}
	}
	return nil
}

func (r *rule) check(s tenancy.Scope) error {
	partition, namespace := r.selectors(s)
	if !s.IsDefault() && !partition.is(s.Partition) {
		return r.scopeError("a policy in partition %q, namespace %q cannot have rules for %s", s.Partition, s.Namespace, partition.describe("partition"))
	}
	emptyBlock := r.resource == partitionObject && r.access == Unset
	if s.Namespace != tenancy.DefaultName && !namespace.is(s.Namespace) && !emptyBlock {
		return r.scopeError("a policy in namespace %q cannot have rules for %s", s.Namespace, namespace.describe("namespace"))
	}
	if r.access == Write && (r.resource == partitionObject && s.Partition != tenancy.DefaultName || r.resource == namespaceObject && s.Namespace != tenancy.DefaultName) {
		return r.scopeError("a policy cannot grant write on its own %s", r.keyword)
	}
	return r.checkHome(partition, namespace)
}

// checkHome rejects rules for resources that do not exist in the selected partition or namespace.
func (r *rule) checkHome(partition, namespace selector) error {
	what, rooted := r.keyword+" rules", false
	switch r.resource {
	case Event, Keyring, Operator, Query, Secrets:
		if !partition.is(tenancy.DefaultName) {
			return r.scopeError("%s are not allowed in %s", what, partition.describe("partition"))
		}
		rooted = true
	case Controller, Mesh, Peering:
		rooted = true
	case Node:
		what, rooted = what+" with write access", r.access == Write
	}
	if rooted && !namespace.is(tenancy.DefaultName) {
		return r.scopeError("%s are not allowed in %s", what, namespace.describe("namespace"))
	}
	return nil
}

func (r *rule) scopeError(format string, args ...any) error {
	return errs.Errorf(errs.Invalid, "Invalid Policy rules: At %d:%d: "+format, append([]any{r.at.line, r.at.col}, args...)...)
}
