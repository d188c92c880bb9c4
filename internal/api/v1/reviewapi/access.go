package reviewapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/leader"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// facts returns the ACL objects and the running tasks of the reviewed partitions.
func (r *request) facts(ctx context.Context) (access.Facts, error) {
	f := access.Facts{
		Datacenter:   r.report.Datacenter,
		DefaultAllow: slices.ContainsFunc(r.servers, func(s Server) bool { return !s.Settings.DefaultDeny }),
	}
	for _, partition := range r.report.Partitions {
		tasks, err := r.RunningTasks(ctx, r.caller, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
		if err != nil {
			return f, err
		}
		f.Tasks = append(f.Tasks, tasks...)
	}

	var failed [10]error
	f.Policies, failed[0] = listAll(r, r.tx.Policies)
	f.Methods, failed[1] = listAll(r, r.tx.AuthMethods)
	f.Roles, failed[2] = listAll(r, func(ws memdb.WatchSet, s tenancy.Scope) ([]*acl.Role, error) { return r.tx.Roles(ws, s, "") })
	f.Rules, failed[3] = listAll(r, func(ws memdb.WatchSet, s tenancy.Scope) ([]*authmethod.BindingRule, error) {
		return r.tx.BindingRules(ws, s, "")
	})
	f.Namespaces, failed[4] = listAll(r, func(ws memdb.WatchSet, s tenancy.Scope) ([]*tenancy.Namespace, error) {
		return r.tx.Namespaces(ws, s.Partition)
	})
	f.Tokens, failed[5] = listAll(r, func(ws memdb.WatchSet, s tenancy.Scope) ([]*acl.Token, error) {
		return r.tx.Tokens(ws, s, state.TokenFilter{})
	})
	f.Queries, failed[6] = r.queries()
	failed[7] = r.addOwners(&f)
	f.IAMEntities, failed[8] = r.tx.IAMEntities()
	f.ProxyKinds, failed[9] = r.proxyKinds()
	f.Tokens = slices.DeleteFunc(f.Tokens, func(t *acl.Token) bool { return t.Expired(r.report.Time) })
	return f, errors.Join(failed[:]...)
}

// proxyKinds returns the kinds of the registered proxies, by task.
func (r *request) proxyKinds() (map[string]string, error) {
	instances, err := listAll(r, r.tx.Instances)
	kinds := map[string]string{}
	for _, i := range instances {
		if i.Kind != "" {
			kinds[path.Base(i.Meta["task-arn"])] = fmt.Sprint(i.Kind)
		}
	}
	return kinds, err
}

// queries returns the prepared queries whose token exists.
func (r *request) queries() ([]access.Query, error) {
	stored, err := r.tx.Queries(nil)
	if err != nil {
		return nil, err
	}
	var all []access.Query
	for _, q := range stored {
		if q.Token == "" {
			continue
		}
		t, err := r.tx.TokenBySecret(nil, q.Token)
		if err != nil {
			return nil, err
		}
		if t != nil {
			all = append(all, access.Query{AccessorID: t.AccessorID, Definition: fmt.Sprint(q.ID, q.Name, q.Template, q.Service)})
		}
	}
	return all, nil
}

// addOwners adds what the servers know of the programs that write to auth methods.
func (r *request) addOwners(f *access.Facts) error {
	f.ControlPlane = r.ofServers(leader.ControlPlaneAccessor)
	f.Controllers = r.Controllers()
	for _, partition := range r.report.Partitions {
		nodes, err := r.tx.Nodes(nil, partition)
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if strings.HasPrefix(n.Node, "arn:") {
				f.ECSClusters = append(f.ECSClusters, access.ECSCluster{Partition: partition, ARN: n.Node})
			}
		}
	}

	root, err := r.tx.ActiveCARoot(nil)
	if root != nil {
		f.TrustDomain = root.TrustDomain
	}
	return err
}

// checkAccess reports who can obtain which access, and what setup would not have granted.
func (r *request) checkAccess(f access.Facts) {
	if f.DefaultAllow {
		r.Report(finding.DefaultPolicyGrants, "default policy", nil, review.AnonymousToken, review.AdminTokens, review.TaskTokens)
	}
	result, err := access.Derive(f)
	if err != nil {
		r.Report(finding.AccessNotDerived, "cluster", finding.Values{"error": err.Error()}, review.SetupDrift, review.LoginTokens,
			review.AnonymousToken, review.AdminTokens, review.TaskTokens, review.StaticTokens)
		return
	}
	r.report.Access = result.Entries
	r.report.Privileges = result.Privileges
	r.report.TaskRoles = result.TaskRoles
	r.tokens = result.Tokens
	for _, excess := range result.Tasks {
		r.Add(excess, review.TaskTokens)
	}
	for _, drift := range result.Drift {
		r.Add(drift, review.SetupDrift)
	}
	for _, open := range result.Queries {
		r.Add(open, review.AnonymousToken)
		r.Add(open, review.SetupDrift)
	}
	for _, stale := range result.Stale {
		r.Add(stale, review.LoginTokens)
	}
	r.Examined(fmt.Sprintf("%s, %s, %s", plural.Count(len(f.Methods), "auth method"), plural.Count(len(f.Rules), "binding rule"),
		plural.Count(len(f.Namespaces), "namespace")), review.SetupDrift)
	r.Examined(plural.Count(len(f.Tokens), "token"), review.LoginTokens, review.StaticTokens)
	r.Examined("the logins of listed, admitted and recently used roles, and the tokens of tasks", review.TaskTokens)
}

// checkStatic reports the tokens that were created by hand. Those of servers are expected, unless they can administer the cluster.
func (r *request) checkStatic(servers, others []*acl.Token) {
	for _, t := range slices.Concat(servers, others) {
		if t.AuthMethod != "" || t.AccessorID == leader.ControlPlaneAccessor {
			continue
		}
		permissions := r.tokens[t.AccessorID].All
		if !r.ofServers(t.AccessorID) {
			r.failToken(finding.StaticToken, t, finding.Values{
				"permissions": cmp.Or(access.Highest(permissions), "no permission"),
			}, review.StaticTokens)
		} else if granted := adminPermission(permissions); granted != "" {
			r.failToken(finding.ServerTokenAdministers, t, finding.Values{"permission": granted}, review.StaticTokens)
		}
	}
}

// checkRevokedPeople lists those who cannot log in, and reports the valid tokens whose secrets they have received.
func (r *request) checkRevokedPeople(tokens []*acl.Token) error {
	if !slices.Contains(r.report.Partitions, tenancy.DefaultName) {
		return nil
	}
	records, err := r.tx.People(nil)
	for _, person := range records {
		if !person.Revoked() {
			continue
		}
		r.report.RevokedPeople = append(r.report.RevokedPeople, person.Name)
		for _, t := range tokens {
			if person.Knows(t.AccessorID) {
				values := finding.Values{"person": person.Name, "description": fmt.Sprintf("%.80q", t.Description)}
				f := r.tokenFinding(finding.RevokedPersonKnowsToken, t, values)
				f.Name += "/" + person.Name // the token alone may have been accepted
				r.Add(f, review.StaticTokens)
			}
		}
	}
	return err
}
