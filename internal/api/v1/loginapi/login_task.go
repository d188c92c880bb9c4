package loginapi

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// bindTask records in the plan's token the task that AWS has proved: ECS names a role's session by the task's ID. It returns
// errs.Denied if the login is from a revoked task, or could be.
func (p *loginPlan) bindTask(tx *state.Tx) error {
	if session := strings.ToLower(p.id.Variables["session_name"]); revocation.IsTaskID(session) {
		p.token.ProvenTask = session
	}
	if err := fsm.CheckTask(tx, p.token.Task()); err != nil {
		p.steps.setCause(authmethod.CauseRevoked, "stop the task, so that ECS starts another one")
		return err
	}
	if p.id.Provable == nil { // not a web identity token
		return nil
	}
	records, err := tx.Revocations(nil)
	for _, identity := range p.token.ServiceIdentities {
		service := revocation.Service{Name: tenancy.Fold(identity.ServiceName), Scope: p.token.Scope}
		if slices.ContainsFunc(records, func(r *revocation.Record) bool { return slices.Contains(r.TaskServices, service) }) {
			p.steps.setCause(authmethod.CauseRevoked, "log in with a signed AWS request, as tasks with a current image do after this error")
			return reason.With(reason.IAMRequestRequired, errs.Errorf(errs.Denied, "Permission denied: a task of service %s is revoked, "+
				"and a web identity token does not prove that this is another one: log in with a signed AWS request", service))
		}
	}
	return err
}
