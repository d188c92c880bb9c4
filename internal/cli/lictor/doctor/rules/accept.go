package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Accept turns warnings into advice, which changes no exit code. Each value is CODE or CODE:NAME.
func (r *Report) Accept(values []string) {
	var kept []Result
	for _, result := range r.Results {
		if result.Level == finding.Warning && slices.ContainsFunc(values, result.matches) {
			r.Advice = append(r.Advice, result)
		} else {
			kept = append(kept, result)
		}
	}
	r.Results = kept
}

// NearMisses returns a warning for each value of Accept that has matched nothing, while a warning with its code is left.
func (r *Report) NearMisses(values []string) (warnings []string) {
	for _, value := range values {
		code, _, _ := strings.Cut(value, ":")
		left := slices.IndexFunc(r.Results, func(result Result) bool { return result.Level == finding.Warning && result.matches(code) })
		if left >= 0 && !slices.ContainsFunc(r.Advice, func(result Result) bool { return result.matches(value) }) {
			warnings = append(warnings, fmt.Sprintf("-accept %s matches no warning; %s:%s would", value, code, r.Results[left].acceptedName()))
		}
	}
	return warnings
}

func (r *Result) matches(value string) bool {
	code, name, hasName := strings.Cut(value, ":")
	return strings.EqualFold(code, string(r.Finding.Code)) && (!hasName || strings.EqualFold(name, r.acceptedName()))
}

// acceptedName returns the NAME with which Accept selects this result.
func (r *Result) acceptedName() string {
	subject := r.Subject.Service()
	if r.Subject.About == finding.AboutEntry {
		_, subject.Name, _ = strings.Cut(subject.Name, "/") // after the kind
	}
	if subject.Namespace == "" {
		return subject.Name
	}
	return subject.String()
}

// withAuditModes returns the servers' findings about settings with one for each entry in audit mode, so that all can be accepted.
// Servers list only 50 findings of a kind.
func withAuditModes(c attentionapi.Concern, p *facts.Partition) *attentionapi.Concern {
	c.Items = slices.Clone(c.Items)
	for _, e := range p.Entries[configentry.KindServiceIntentions].Value() {
		if e.Mode != configentry.Audit {
			continue
		}
		scope := tenancy.Scope{Partition: p.Name, Namespace: cmp.Or(e.Namespace, tenancy.DefaultName)}
		f := clusterdiag.AuditMode(configentry.Service{Name: e.Name, Scope: scope})
		isSame := func(item finding.Finding) bool { return item.Subject == f.Subject && item.Code == f.Code }
		if !slices.ContainsFunc(c.Items, isSame) && len(c.Items) < c.Count {
			c.Items = append(c.Items, f)
		}
	}
	return &c
}
