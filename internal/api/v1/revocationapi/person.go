package revocationapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// PreviewPerson returns what RevokePerson would do. All operations on people need acl:write, so that no operator locks out an admin.
func (a *API) PreviewPerson(caller acl.Caller, text string) (*revocation.PersonPlan, error) {
	if err := a.Allow(caller, tenancy.Default, acl.ACLWrite); err != nil {
		return nil, err
	}
	name, err := people.ParseName(text)
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "%w", err)
	}
	return a.planPerson(caller, text, name)
}

// RevokePerson deletes the tokens of a person's logins, and denies further ones. Without Force it returns errs.NotFound for an unknown
// name, and errs.Invalid for the caller's own. A list of names is always errs.Invalid.
func (a *API) RevokePerson(ctx context.Context, caller acl.Caller, text string, opts revocation.PersonOptions,
) (*revocation.PersonPlan, error) {
	p, err := a.PreviewPerson(caller, text)
	switch {
	case err != nil:
		return nil, err
	case p.NotSingle != "":
		return nil, errs.New(errs.Invalid, p.NotSingle)
	case !p.Known && !opts.Force:
		return nil, errs.Errorf(errs.NotFound, "%s has no token and no record: check the spelling, and set Force if it is right", p.Name)
	case p.Self && !opts.Force:
		return nil, errs.Errorf(errs.Invalid, "%s is your own name: set Force to end your own access", p.Name)
	}
	author := caller.AccessorID
	if caller.Token != nil {
		author = cmp.Or(caller.Token.Principal, author)
	}
	return p, a.decide(ctx, p.Name, func(now time.Time) people.Record { return people.Record{RevokedAt: now, RevokedBy: author} })
}

// AdmitPerson ends the revocation of a person, and returns errs.NotFound without one. Deleted tokens stay deleted.
func (a *API) AdmitPerson(ctx context.Context, caller acl.Caller, text string) (*revocation.PersonPlan, error) {
	p, err := a.PreviewPerson(caller, text)
	if err != nil {
		return nil, err
	}
	if !p.Revoked {
		return nil, errs.Errorf(errs.NotFound, "%s is not revoked", p.Name)
	}
	return p, a.decide(ctx, p.Name, func(now time.Time) people.Record { return people.Record{AdmittedAt: now} })
}

// decide stores a revocation or an admission. Its time follows that of the stored ones, even if an earlier leader's clock was ahead.
func (a *API) decide(ctx context.Context, name string, decision func(now time.Time) people.Record) error {
	a.Revoking.Lock()
	defer a.Revoking.Unlock()
	stored, err := a.Store.Read().Person(name)
	if err != nil {
		return err
	}
	times := []time.Time{a.Time()}
	if stored != nil {
		times = append(times, stored.RevokedAt.Add(time.Millisecond), stored.AdmittedAt.Add(time.Millisecond))
	}
	r := decision(slices.MaxFunc(times, time.Time.Compare).UTC())
	r.Name = name
	_, err = a.Raft.Propose(ctx, fsm.PeopleMerge{Records: []people.Record{r}})
	return err
}

// revokedPeople returns those who are revoked now, and nobody to a caller without acl:read.
func revokedPeople(tx *state.Tx, ws memdb.WatchSet, caller acl.Caller) (revoked []revocation.Person, err error) {
	if !caller.Authorizer.Allowed(tenancy.Default, acl.ACLRead, "") {
		return nil, nil
	}
	records, err := tx.People(ws)
	for _, r := range records {
		if r.Revoked() {
			revoked = append(revoked, revocation.Person{Name: r.Name, Time: r.RevokedAt, By: r.RevokedBy})
		}
	}
	return revoked, err
}
