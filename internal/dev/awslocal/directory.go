package awslocal

import (
	"fmt"
	"slices"
	"sync"
)

type nameKey struct{ account, kind, name string }

// directory has the roles and users. Roles and users can be added while the server runs; of existing objects only the
// policies change.
type directory struct {
	mu     sync.RWMutex
	byARN  map[string]*identity
	byName map[nameKey]*identity // names are unique across paths

	policies map[string][]Permission // the accounts' managed policies, by ARN
}

func newDirectory() *directory {
	return &directory{byARN: map[string]*identity{}, byName: map[nameKey]*identity{}, policies: map[string][]Permission{}}
}

// addPolicy adds a managed policy. It returns false if the ARN exists.
func (d *directory) addPolicy(arn string, permissions []Permission) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.policies[arn] != nil {
		return false
	}
	d.policies[arn] = permissions
	return true
}

// policy returns the permissions of a managed policy, nil if there is none.
func (d *directory) policy(arn string) []Permission {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.policies[arn]
}

// add adds a role or user. It returns false if the name exists.
func (d *directory) add(i *identity) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := nameKey{i.account, i.kind, i.name}
	if d.byName[key] != nil {
		return false
	}
	d.byARN[i.arn], d.byName[key] = i, i
	return true
}

// role returns the role with an ARN, nil if there is none.
func (d *directory) role(arn string) *identity {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if i := d.byARN[arn]; i != nil && i.kind == "role" {
		return i
	}
	return nil
}

func (d *directory) named(account, kind, name string) *identity {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.byName[nameKey{account, kind, name}]
}

// taskRole returns the role with an ARN or a name. It is an error if ECS tasks may not assume the role.
func (d *directory) taskRole(ref string) (*identity, error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	var found []*identity
	for _, i := range d.byARN {
		if i.kind == "role" && (i.arn == ref || i.name == ref) {
			found = append(found, i)
		}
	}
	if len(found) != 1 {
		return nil, fmt.Errorf("start task: found %d roles named %q; expected exactly one", len(found), ref)
	}
	if !slices.Contains(found[0].trust.Service, tasksService) {
		return nil, fmt.Errorf("start task: role %s does not trust %s", found[0].arn, tasksService)
	}
	return found[0], nil
}

// all returns the roles and users of an account.
func (d *directory) all(account string) (list []*identity) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, i := range d.byARN {
		if i.account == account {
			list = append(list, i)
		}
	}
	return list
}
