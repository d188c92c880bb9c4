package revocationapi

import (
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestRevoke_NarrowPermission(t *testing.T) {
	team := tenancy.Scope{Partition: "default", Namespace: "team"}
	// The second revocation of a task finds only its record. An instance in team claims the ID of sibling.
	targets := [5]Target{{Service: web}, {Task: stolen}, {Task: stolen}, {Task: sibling}, {Task: unknown}}
	for name, c := range map[string]struct {
		rules   string
		allowed [5]bool
	}{
		"viewer":                {rules: acl.ViewerRules()},
		"without operator:read": {rules: `revocation = "write"`},
		"another namespace":     {rules: acl.OperatorRules([]tenancy.Scope{team})},
		"the namespace":         {acl.OperatorRules([]tenancy.Scope{tenancy.Default}), [5]bool{true, true, true, false, false}},
		"everywhere":            {acl.OperatorRules(nil), [5]bool{true, true, true, true, true}},
	} {
		w := newWorld(t)
		w.start(stolen)
		w.start(sibling)
		claim := registration("other", sibling)
		claim.Instance.Scope = w.In(team.Partition, team.Namespace)
		w.Propose(claim)
		caller := w.Caller(tenancy.Default, c.rules)
		for i, target := range targets {
			_, err := w.api.Revoke(t.Context(), caller, target, revocation.Options{Force: true})
			if (err == nil) != c.allowed[i] || err != nil && errs.KindOf(err) != errs.Denied {
				t.Errorf("%s: Revoke(%+v) = %v, want allowed = %t", name, target, err, c.allowed[i])
			}
		}
	}
}
