package acl

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/blake2b"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ValidInDatacenter reports whether the policy's rules count in a datacenter.
func (p *Policy) ValidInDatacenter(datacenter string) bool {
	return ValidInDatacenter(p.Datacenters, datacenter)
}

// ValidInDatacenter reports whether an identity or policy with a list of datacenters applies in here. Names are compared in any
// case, and an empty list means all datacenters.
func ValidInDatacenter(datacenters []string, here string) bool {
	return len(datacenters) == 0 || slices.ContainsFunc(datacenters, func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), here) })
}

// SynthesizedPolicy returns the policy of a service identity on a token or role in s: write on the service and its
// sidecar proxy, read on services and nodes, all inside s.
func (i ServiceIdentity) SynthesizedPolicy(s tenancy.Scope) Policy {
	return synthesize(fill(serviceStatements, i.ServiceName), s, i.Datacenters,
		"synthetic policy for service identity "+strconv.Quote(scopedName(s, i.ServiceName)))
}

// SynthesizedPolicy returns the policy of a node identity on a token or role in the default namespace of s's partition:
// write on the node, read on the services of all namespaces, in a single datacenter.
func (i NodeIdentity) SynthesizedPolicy(s tenancy.Scope) Policy {
	statements := []string{
		labelledRule("node", placeholder, Write),
		nest("namespace_prefix", "", prefixRule("service", Read)),
	}
	return synthesize(fill(statements, i.NodeName), s.PartitionRoot(), []string{i.Datacenter},
		"synthetic policy for node identity "+strconv.Quote(scopedName(s, i.NodeName)))
}

// SynthesizedPolicy returns the policy of a template on a token or role in s. It returns errs.Invalid for an unknown
// template and for invalid variables, with the texts of the preview.
func (t TemplatedPolicy) SynthesizedPolicy(s tenancy.Scope) (Policy, error) {
	template, ok := FindTemplate(t.TemplateName)
	if !ok {
		return Policy{}, errs.Errorf(errs.Invalid, "templated policy %q does not exist", t.TemplateName)
	}
	if err := template.checkVariables(t.TemplateVariables); err != nil {
		return Policy{}, errs.Errorf(errs.Invalid, "validation error for templated policy: %q: %w", t.TemplateName, err)
	}
	return synthesize(fill(template.statements, t.variable()), s, t.Datacenters,
		"synthetic policy generated from templated policy: "+t.TemplateName), nil
}

// AgentRecoveryRules returns the rules of the recovery token of the agent on node: write on the agent, read on nodes.
func AgentRecoveryRules(node string) (*Rules, error) {
	return ParseRules(strings.Join(fill([]string{labelledRule("agent", placeholder, Write), prefixRule("node", Read)}, node), ""))
}

// scopedName is how descriptions name an identity.
func scopedName(s tenancy.Scope, name string) string {
	if s.IsDefault() {
		return name
	}
	return s.String() + "/" + name
}

// synthesize builds a policy in s from statements. Outside the default scope the text has a block for s. Statements
// that are not allowed in a policy of s are omitted. The ID depends only on the rules and datacenters.
func synthesize(statements []string, s tenancy.Scope, datacenters []string, description string) Policy {
	if !s.IsDefault() {
		statements = slices.DeleteFunc(statements, func(statement string) bool {
			rules, err := ParseRules(statement)
			return err != nil || rules.Check(s) != nil
		})
	}
	text := strings.Join(statements, "")
	if s.Namespace != tenancy.DefaultName {
		text = nest("namespace", s.Namespace, text)
	}
	if !s.IsDefault() {
		text = nest("partition", s.Partition, text)
	}
	sum := blake2b.Sum256([]byte(text + strings.Join(datacenters, "\n")))
	id := hex.EncodeToString(sum[:])
	p := Policy{
		ID:          id,
		Name:        "synthetic-policy-" + id,
		Description: description,
		Rules:       text,
		Datacenters: datacenters,
		Scope:       s,
	}
	p.SetHash()
	return p
}

// nest puts rules text into a block.
func nest(word, label, text string) string {
	var b strings.Builder
	b.WriteString(word + " \"" + label + "\" {\n")
	for line := range strings.Lines(text) {
		b.WriteString("  " + line)
	}
	return b.String() + "}\n"
}
