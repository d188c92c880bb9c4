package loginapi

import (
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/people"
)

// checkPerson returns errs.Denied if the login is from a revoked person.
func (p *loginPlan) checkPerson(tx *state.Tx) error {
	err := fsm.CheckPerson(tx, &p.token)
	if err != nil {
		p.steps.revokedPerson = people.NameOf(&p.token)
		undo := shellquote.Command("lictor", "revoke", "-undo", "-person", p.steps.revokedPerson)
		p.steps.setCause(authmethod.CauseRevoked, "nothing, unless the person should have access again: then run "+clip(undo))
	}
	return err
}

// revocationUndone reports whether a login was denied to a revoked person who is no longer revoked.
func (e *Logins) revocationUndone(r *DeniedLogin) bool {
	if r.revokedPerson == "" {
		return false
	}
	person, err := e.Store.Read().Person(r.revokedPerson)
	return err == nil && !person.Revoked()
}
