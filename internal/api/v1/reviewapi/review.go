package reviewapi

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// request is a review in progress.
type request struct {
	*API
	review.Lines
	report  *review.Report
	tx      *state.Tx
	caller  acl.Caller
	servers []Server // those that have responded

	tokens map[string]access.TokenAccess // by accessor; nil if the access could not be derived

	lacksServers bool // some have not
}

// Review returns the results, except those for auth methods and ECS tasks. It needs operator:read. A partition in which the
// caller cannot read all ACLs, nodes, services and intentions is reported as not checked.
func (a *API) Review(ctx context.Context, caller acl.Caller) (*review.Report, error) {
	if err := caller.Require(tenancy.Default, acl.OperatorRead, ""); err != nil {
		return nil, err
	}
	report := &review.Report{Datacenter: a.Resolver.Datacenter, Time: a.Time().UTC(), Lines: review.Requirements()}
	r := &request{API: a, Lines: report.Lines, report: report, caller: caller}
	r.checkServers(append(a.Others(ctx), a.self()))
	r.tx = a.Store.Read() // after the servers' responses, which lack the uses that are stored by then
	if err := r.selectPartitions(); err != nil {
		return nil, err
	}
	r.checkClientAgents()
	err := errors.Join(r.checkRoots(), r.checkRevocations(ctx), r.checkTokens(ctx), r.checkIntentions(), r.checkDefaults(), r.checkProxies())
	if err != nil {
		return nil, err
	}
	if err := r.checkPathRules(); err != nil {
		return nil, err
	}
	r.Conclude()
	return report, nil
}

func (r *request) selectPartitions() error {
	all, err := r.tx.Partitions(nil)
	for _, p := range all {
		scope := tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard}
		denied := func(p acl.Permission) bool { return !r.caller.Authorizer.AllowedAll(scope, p) }
		if !slices.ContainsFunc([]acl.Permission{acl.ACLRead, acl.NodeRead, acl.ServiceRead, acl.IntentionRead}, denied) {
			r.report.Partitions = append(r.report.Partitions, p.Name)
			continue
		}
		for _, l := range r.Lines {
			if l.ID != review.RootKey && !slices.Contains(serverLines, l.ID) {
				r.Report(finding.PartitionNotReviewed, "partition "+p.Name, nil, l.ID)
			}
		}
	}
	return err
}

// listAll returns the objects in all namespaces of the reviewed partitions.
func listAll[T any](r *request, list func(memdb.WatchSet, tenancy.Scope) ([]*T, error)) (all []*T, err error) {
	for _, partition := range r.report.Partitions {
		found, err := list(nil, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// qualified returns a name with the parts of its scope that are not the default.
func qualified(scope tenancy.Scope, name string) string {
	return configentry.Service{Name: name, Scope: scope}.String()
}
