package revocationapi

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxListed limits the names in a warning.
const maxListed = 10

// planPerson returns the plan for name, which is the result of people.ParseName for text.
func (a *API) planPerson(caller acl.Caller, text, name string) (*revocation.PersonPlan, error) {
	tx := a.Store.Read()
	now := a.Time()
	record, err := tx.Person(name)
	if err != nil {
		return nil, err
	}
	logins, err := tx.TokensWhere(func(t *acl.Token) bool { return t.AuthMethod != "" && !t.Expired(now) })
	if err != nil {
		return nil, err
	}

	p := &revocation.PersonPlan{Name: name, Self: people.NameOf(caller.Token) == name, Revoked: record.Revoked()}
	var own []*acl.Token
	var others []string
	for _, t := range logins {
		if owner := people.NameOf(t); owner == name {
			own = append(own, t)
			p.Logins = append(p.Logins, personsToken(t, t.CreateTime))
		} else if owner != "" {
			others = append(others, owner)
		}
	}
	p.Known = record != nil || len(p.Logins) > 0
	if !p.Known {
		warnOf(p, "The servers do not know this name. These people are logged in: %s.", slices.Clone(others))
	}
	access, source, err := a.accessOf(tx, own, record)
	if err != nil {
		return nil, err
	}
	p.Access = source
	if p.Exposures, err = exposures(tx, caller, access); err != nil {
		return nil, err
	}
	if source == revocation.Assumed { // no login has confirmed the name: 0.4.0 has also stored the revocations of lists
		if err := checkName(tx, p, text, others); err != nil {
			return nil, err
		}
	}
	if record != nil {
		if err := addSecrets(tx, p, record, now); err != nil {
			return nil, err
		}
	}
	if err := warnOfChosenNames(tx, p); err != nil {
		return nil, err
	}
	return p, warnOfUnnamed(tx, p, logins)
}

// checkName reports in p if text may be several names. loggedIn has the names of the others.
func checkName(tx *state.Tx, p *revocation.PersonPlan, text string, loggedIn []string) error {
	records, err := tx.People(nil)
	if err != nil {
		return err
	}
	known := slices.Clone(loggedIn)
	for _, r := range records {
		known = append(known, r.Name)
	}

	if problem := people.CheckSingleName(text, known); problem != nil {
		p.NotSingle = problem.Error()
	} else if strings.Contains(p.Name, ",") {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%q is taken as the name of one person, since IAM allows commas. "+
			"If these are several people, each can still log in: revoke them separately.", p.Name))
	}
	return nil
}

func personsToken(t *acl.Token, received time.Time) revocation.PersonsToken {
	return revocation.PersonsToken{AccessorID: t.AccessorID, Description: t.Description, Time: received, Scope: t.Scope}
}

// addSecrets adds the snapshots of a record, and those of its tokens that are still valid.
func addSecrets(tx *state.Tx, p *revocation.PersonPlan, record *people.Record, now time.Time) error {
	p.Snapshots = record.Snapshots
	for _, known := range record.Tokens {
		t, err := tx.TokenByAccessor(nil, known.AccessorID)
		switch {
		case err != nil:
			return err
		case t == nil || t.Expired(now):
		case known.Created:
			p.Created = append(p.Created, personsToken(t, known.Time))
		default:
			p.Read = append(p.Read, personsToken(t, known.Time))
		}
	}
	return nil
}

// warnOfChosenNames names the IAM roles with which a revoked person could log in under another name.
func warnOfChosenNames(tx *state.Tx, p *revocation.PersonPlan) error {
	m, err := tx.AuthMethod(nil, tenancy.Default, people.Method)
	if m == nil {
		return err
	}
	mapping, err := people.MappingOf(m.Config)
	roles := slices.DeleteFunc(mapping.ARNs(), func(arn string) bool {
		e, err := people.ParseARN(arn)
		return err != nil || e.FixesName()
	})
	warnOf(p, "Whoever can assume one of these roles can log in under another name, unless its trust policy fixes the session name: %s. "+
		"Remove the person's access in AWS too.", roles)
	return err
}

// warnOfUnnamed names the OIDC methods with tokens that an earlier release has stored without a name.
func warnOfUnnamed(tx *state.Tx, p *revocation.PersonPlan, logins []*acl.Token) error {
	var methods []string
	for _, t := range logins {
		m, err := tx.AuthMethod(nil, tenancy.Scope{Partition: t.Partition, Namespace: t.AuthMethodNamespace}, t.AuthMethod)
		if err != nil {
			return err
		}
		if m != nil && m.Type == "oidc" && t.Principal == "" {
			methods = append(methods, m.Name)
		}
	}
	warnOf(p, "These auth methods have tokens without a name, which stay valid until you delete them: %s.", methods)
	return nil
}

// warnOf adds a warning with a list of names, unless the list is empty.
func warnOf(p *revocation.PersonPlan, format string, names []string) {
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf(format, plural.List(names, maxListed)))
	}
}
