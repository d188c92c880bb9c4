package revocationapi

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// authorize requires operator:write, or else revocation:write in each namespace that the revocation affects, with operator:read
// because a plan names the proxies and peers of all partitions.
func authorize(tx *state.Tx, caller acl.Caller, target Target) error {
	if caller.Authorizer.Allowed(tenancy.Default, acl.OperatorWrite, "") {
		return caller.Require(tenancy.Default, acl.OperatorWrite, "")
	}
	if !caller.Authorizer.AllowedSome(acl.RevocationWrite) { // the denial does not advise operator:write, which controls the CA
		scope := target.Service.Scope
		if target.Task != "" { // its namespace is not that of the request, and the caller may not learn it
			scope = tenancy.Default
		}
		return caller.Require(scope, acl.RevocationWrite, "")
	}
	if err := caller.Require(tenancy.Default, acl.OperatorRead, ""); err != nil {
		return err
	}
	if target.Task == "" {
		return caller.Require(target.Service.Scope, acl.RevocationWrite, "")
	}
	scopes, err := taskScopes(tx, target.Task)
	if err == nil && len(scopes) == 0 {
		return requireEverywhere(tx, caller)
	}
	for _, s := range scopes {
		err = cmp.Or(err, caller.Require(s, acl.RevocationWrite, ""))
	}
	return err
}

// taskScopes returns the scopes of a task's tokens, instances and earlier revocation. It returns none if only instances and
// unproven logins have the ID: any service can claim that of a task that has stopped elsewhere.
func taskScopes(tx *state.Tx, text string) (scopes []tenancy.Scope, err error) {
	id, t, err := resolveTask(tx, text)
	if t == nil {
		return nil, err
	}
	for _, token := range t.tokens {
		scopes = append(scopes, token.Scope)
	}
	for _, i := range t.instances {
		scopes = append(scopes, i.Scope)
	}
	record, err := tx.TaskRevocation(id)
	proven := slices.ContainsFunc(t.tokens, func(token *acl.Token) bool { return token.ProvenTask != "" })
	if !proven && (record == nil || len(record.TaskServices) == 0) {
		return nil, err
	}
	if record != nil {
		for _, s := range record.TaskServices {
			scopes = append(scopes, s.Scope)
		}
	}
	return scopes, err
}

func requireEverywhere(tx *state.Tx, caller acl.Caller) error {
	all := acl.RevocationWrite
	all.WritePrefix = true
	names := []string{tenancy.DefaultName}
	partitions, err := tx.Partitions(nil)
	for _, p := range partitions {
		names = append(names, p.Name)
	}
	for _, name := range names {
		if err := caller.Require(tenancy.Scope{Partition: name, Namespace: tenancy.Wildcard}, all, ""); err != nil {
			return fmt.Errorf("%w: no current login proves the task's namespace; check its ID, or revoke its service", err)
		}
	}
	return err
}
