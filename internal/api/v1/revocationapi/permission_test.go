package revocationapi

import (
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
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

// Any service can claim the ID of a task that has stopped in another namespace.
func TestRevoke_ClaimedTask(t *testing.T) {
	for name, claim := range map[string]func(*world){
		"an instance": func(w *world) { w.Propose(registration("web", unknown)) },
		"a login":     func(w *world) { apitest.Must(w.login("no-task", unknown))(t) },
	} {
		w := newWorld(t)
		claim(w)
		for _, scopes := range [][]tenancy.Scope{{tenancy.Default}, nil} {
			caller := w.Caller(tenancy.Default, acl.OperatorRules(scopes))
			_, err := w.api.Revoke(t.Context(), caller, Target{Task: unknown}, revocation.Options{})
			if allowed := scopes == nil; (err == nil) != allowed || err != nil && errs.KindOf(err) != errs.Denied {
				t.Errorf("claimed by %s: Revoke() by an operator of %v = %v, want allowed = %t", name, scopes, err, allowed)
			}
		}
	}
}
