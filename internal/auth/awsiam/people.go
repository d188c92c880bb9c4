package awsiam

import (
	"errors"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/people"
)

// validatePeople rejects the settings that would weaken the logins of people, or have no effect on them.
func (s *settings) validatePeople() error {
	switch {
	case s.People == nil:
		return nil
	case !strings.HasSuffix(s.ServerIDHeaderValue, people.HeaderSuffix):
		return errors.New("Must set ServerIDHeaderValue to the ID of the cluster followed by " + people.HeaderSuffix + " to use People")
	case len(s.BoundIAMPrincipalARNs)+len(s.WebIdentityIssuers) > 0 || s.EnableIAMEntityDetails:
		return errors.New("People cannot be combined with BoundIAMPrincipalARNs, WebIdentityIssuers or EnableIAMEntityDetails")
	case len(s.OtherServerIDs)+len(s.WeakerRoles) > 0:
		return errors.New("People cannot be combined with OtherServerIDs or WeakerRoles")
	}
	return s.People.Validate()
}

// personIdentity returns the identity of a principal with its built-in roles, or errs.Denied if it has none.
func (s *settings) personIdentity(p principal, facts principalDetails) (authmethod.Identity, error) {
	roles := s.people.Roles(people.Entity{Partition: p.partition, Account: p.account, Kind: p.kind, Name: p.name})
	if len(roles) == 0 {
		const change = "an admin can add it to viewers, operators, namespace_operators, admins or call_as, " +
			"in the module control-plane or for lictor setup"
		return authmethod.Identity{}, authmethod.WithHint(
			errs.Errorf(errs.Denied, "IAM principal %s is not trusted: %s", clip(p.canonical()), change),
			authmethod.Hint{Principal: p.canonical(), Session: p.session, Change: "if the principal is yours, " + change})
	}
	id := s.identity(facts)
	id.Attributes[people.Attribute], id.SingleUse = roles, true
	return id, nil
}
