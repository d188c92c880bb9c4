package loginapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Number of denied logins kept in each list, and for how long.
const (
	maxDenied      = 256
	deniedLifetime = time.Hour
)

// DeniedError is the error of a denied login. It wraps the reason and has the same text.
type DeniedError struct {
	ID     string // for looking up the steps of the login
	reason error
}

func (e *DeniedError) Error() string { return e.reason.Error() }

// Unwrap returns the reason.
func (e *DeniedError) Unwrap() error { return e.reason }

// DeniedLogin is a denied login with its steps.
type DeniedLogin struct {
	ID   string    // of the login
	Time time.Time // of the denial
	LoginSteps
}

// deniedLogins keeps the latest denied logins of this server in two lists, so that logins without a verified identity
// cannot displace others. When a list is full, an entry is removed from the auth method with the most entries, within
// that from the source with the most, and within that from the identity with the most. The zero value is empty.
type deniedLogins struct {
	mu     sync.Mutex
	lists  [2][]deniedEntry // without and with an identity; oldest first
	counts map[denialKey]*denialCount
}

type deniedEntry struct {
	*DeniedLogin
	resolved bool            // the identity has logged in since
	counts   [3]*denialCount // for the auth method, the source and the identity
}

// denialCount is the number of entries with a key.
type denialCount struct {
	key     denialKey
	entries int
}

// denialKey identifies an auth method, a source of the method, or an identity from this source; unused fields are
// empty. All unknown auth methods share a key.
type denialKey struct {
	verified                 bool
	scope                    tenancy.Scope
	method, source, identity string
}

// add stores a denied login and returns the error for the caller.
func (r *deniedLogins) add(now time.Time, source string, steps *LoginSteps, reason error) error {
	steps.setDenied(reason)
	entry := deniedEntry{DeniedLogin: &DeniedLogin{ID: uuid.New(), Time: now.UTC(), LoginSteps: *steps}}
	list, key := 0, denialKey{verified: steps.Identity != nil}
	if steps.Type != "" {
		key.scope, key.method = steps.Scope, steps.AuthMethod
	}
	if key.verified {
		list = 1
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.lists[list]) == maxDenied {
		r.removeOne(list)
	}
	entry.counts[0] = r.addTo(key)
	key.source = "from " + source
	entry.counts[1] = r.addTo(key)
	key.identity = "of "
	if key.verified {
		key.identity += steps.Identity.Principal
	}
	entry.counts[2] = r.addTo(key)
	r.lists[list] = append(r.lists[list], entry)
	return &DeniedError{ID: entry.ID, reason: reason}
}

// resolve marks the denied logins of an identity after its successful login, and those that an outage has failed.
func (r *deniedLogins) resolve(p *loginPlan) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.lists[0] { // the auth method may trust the principal by now
		e := &r.lists[0][i]
		samePrincipal := e.Principal != "" && withoutPath(e.Principal) == withoutPath(p.id.Principal)
		if (samePrincipal || e.Unreachable != "") && e.AuthMethod == p.method.Name && e.Scope == p.method.Scope {
			e.resolved = true
		}
	}
	for i := range r.lists[1] {
		e := &r.lists[1][i]
		if e.Identity.Principal == p.id.Principal && e.Identity.UniqueID == p.id.UniqueID && e.AuthMethod == p.method.Name && e.Scope == p.method.Scope {
			e.resolved = true
		}
	}
}

// withoutPath removes the path from the ARN of a role or user. Only logins with entity details have the path, and the name
// is unique without it.
func withoutPath(arn string) string {
	kind, rest, _ := strings.Cut(arn, "/")
	return kind + "/" + rest[strings.LastIndexByte(rest, '/')+1:]
}

func (r *deniedLogins) addTo(key denialKey) *denialCount {
	if r.counts == nil {
		r.counts = map[denialKey]*denialCount{}
	}
	share := r.counts[key]
	if share == nil {
		share = &denialCount{key: key}
		r.counts[key] = share
	}
	share.entries++
	return share
}

// removeOne removes the oldest entry with the highest counts.
func (r *deniedLogins) removeOne(list int) {
	entry := r.lists[list]
	last, most := 0, [3]int{}
	for i := range entry {
		s := &entry[i].counts
		if has := [...]int{s[0].entries, s[1].entries, s[2].entries}; slices.Compare(has[:], most[:]) > 0 {
			last, most = i, has
		}
	}
	for _, share := range entry[last].counts {
		if share.entries--; share.entries == 0 {
			delete(r.counts, share.key)
		}
	}
	r.lists[list] = slices.Delete(entry, last, last+1)
}

// find returns the denied login with an ID, or nil.
func (r *deniedLogins) find(now time.Time, id string) *DeniedLogin {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, list := range r.lists {
		for _, e := range list {
			if e.ID == id && now.Sub(e.Time) < deniedLifetime {
				return e.DeniedLogin
			}
		}
	}
	return nil
}

// recent returns the denied logins of the last hour without a later successful login of the identity, those with a
// verified identity first. To keep an identity or source with many entries from hiding others, the latest login of every
// identity comes before the second latest of any; the same applies to sources. Otherwise the newest come first.
func (r *deniedLogins) recent(now time.Time) []*DeniedLogin {
	type ranked struct {
		*DeniedLogin
		ofIdentity, ofSource int // number of newer entries
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []*DeniedLogin
	for _, list := range [...]int{1, 0} {
		var all []ranked
		newer := map[*denialCount]int{}
		for _, e := range slices.Backward(r.lists[list]) {
			if now.Sub(e.Time) < deniedLifetime && !e.resolved {
				source, identity := e.counts[1], e.counts[2]
				all = append(all, ranked{e.DeniedLogin, newer[identity], newer[source]})
				newer[identity]++
				newer[source]++
			}
		}
		slices.SortStableFunc(all, func(a, b ranked) int {
			return cmp.Or(cmp.Compare(a.ofIdentity, b.ofIdentity), cmp.Compare(a.ofSource, b.ofSource))
		})
		for _, one := range all {
			found = append(found, one.DeniedLogin)
		}
	}
	return found
}

// Accepts reports whether the cause of a denied login is gone: the present rules would accept its identity, or its revocation is undone.
func (e *Logins) Accepts(ctx context.Context, r *DeniedLogin) bool {
	if !r.Cause.IsInRules() {
		return e.revocationUndone(r)
	}
	_, err := e.plan(ctx, LoginRequest{Scope: r.Scope, AuthMethod: r.AuthMethod}, func(v authmethod.Verifier) (authmethod.Identity, error) {
		return authmethod.IdentityOf(v.Example(), r.Identity.Values)
	})
	return err == nil
}

// DeniedLogins returns the logins denied by this server in the last hour, for a namespace or all namespaces of a partition,
// unless the identity has logged in since. The caller needs acl:read in the scope of the auth method. Binding rules
// without evaluation are left out. Only one login of each auth method has a command that changes its configuration,
// because a second command would revert the first.
func (e *Logins) DeniedLogins(caller acl.Caller, s tenancy.Scope) []*DeniedLogin {
	found := slices.DeleteFunc(e.denied.recent(e.Time()), func(r *DeniedLogin) bool {
		return r.Partition != s.Partition || s.Namespace != tenancy.Wildcard && r.Namespace != s.Namespace || !caller.Allowed(r.Scope, acl.ACLRead, "")
	})
	type methodKey struct {
		tenancy.Scope
		name string
	}
	hasCommand := map[methodKey]bool{}
	for i, r := range found {
		if r.settings == nil {
			continue
		}
		found[i] = e.withConfigCommand(r)
		key := methodKey{r.Scope, r.AuthMethod}
		if hasCommand[key] {
			found[i].Command = ""
		}
		hasCommand[key] = true
	}
	return found
}

// withConfigCommand returns a copy of r whose command fits the present configuration of the auth method.
func (e *Logins) withConfigCommand(r *DeniedLogin) *DeniedLogin {
	current := *r
	m, _ := e.Store.Read().AuthMethod(nil, r.Scope, r.AuthMethod) // nil after an error
	current.setConfigCommand(m)
	return &current
}

// DeniedLogin returns a login denied by this server in the last hour. It needs acl:read in the scope of the auth method;
// without this permission the response does not reveal whether the login exists. It returns errs.NotFound for an
// unknown ID.
func (e *Logins) DeniedLogin(_ context.Context, caller acl.Caller, s tenancy.Scope, id string) (*DeniedLogin, error) {
	if !e.Resolver.Enabled {
		return nil, acl.ErrDisabled
	}
	refusal := e.denied.find(e.Time(), id)
	if refusal != nil && caller.Allowed(refusal.Scope, acl.ACLRead, "") {
		current := e.withConfigCommand(refusal)
		current.LoginSteps = current.complete()
		if e.revocationUndone(refusal) {
			current.Change = "log in again: the revocation was undone"
		}
		return current, nil
	}
	if err := e.Allow(caller, s, acl.ACLRead); err != nil {
		return nil, err
	}
	return nil, errs.New(errs.NotFound, "no denied login with this ID was found: only recent ones are kept")
}
