package registration

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/reason"
)

// registerEntries registers the task's services with their checks, in one transaction if possible: that is one raft
// entry, and one update for callers. A transaction cannot create the node.
func (t *Catalog) registerEntries(ctx context.Context, servers *api.Client, entries []*api.CatalogRegistration) error {
	var ops []txnOp
	for _, e := range entries {
		ops = append(ops, txnOp{Service: &api.ServiceTxnOp{Verb: api.ServiceSet, Node: e.Node, Service: *e.Service}})
		for _, c := range e.Checks {
			ops = append(ops, txnOp{Check: &checkOp{api.CheckSet, newCheckBody(c)}})
		}
	}
	var response api.TxnResponse
	_, err := servers.Raw().Write("/v1/txn", ops, &response, t.writeOptions(ctx))
	if err == nil && hasProxy(response.Results, entries[len(entries)-1].Service) {
		return nil
	}
	if err != nil && !rejected(err) {
		return err
	}
	for _, e := range entries {
		if _, err := servers.Catalog().Register(e, t.writeOptions(ctx)); err != nil {
			return fmt.Errorf("%s: %w", e.Service.ID, err)
		}
	}
	return nil
}

// hasProxy reports whether a transaction has stored a proxy with its upstreams and locality. Consul's API does not
// promise that transactions accept every field of a registration.
func hasProxy(results api.TxnResults, proxy *api.AgentService) bool {
	upstreams := func(s *api.AgentService) int {
		if s.Proxy == nil {
			return 0
		}
		return len(s.Proxy.Upstreams)
	}
	return slices.ContainsFunc(results, func(r *api.TxnResult) bool {
		s := r.Service
		return s != nil && s.ID == proxy.ID && upstreams(s) == upstreams(proxy) && (s.Locality == nil) == (proxy.Locality == nil)
	})
}

// deregisterEntries removes the task's services from the catalog, in one transaction if possible.
func (t *Catalog) deregisterEntries(ctx context.Context, servers *api.Client, entries []*api.CatalogRegistration) error {
	var ops []txnOp
	for _, e := range entries {
		ops = append(ops, serviceOp(api.ServiceDelete, e))
	}
	if _, err := servers.Raw().Write("/v1/txn", ops, nil, t.writeOptions(ctx)); !rejected(err) {
		return err
	}
	var failed []error
	for _, e := range entries {
		service := &api.CatalogDeregistration{Node: e.Node, ServiceID: e.Service.ID, Partition: e.Partition, Namespace: e.Service.Namespace}
		_, err := servers.Catalog().Deregister(service, t.writeOptions(ctx))
		if err != nil && (!rejected(err) || !t.isDeregistered(ctx, servers, e)) {
			failed = append(failed, fmt.Errorf("failed to deregister %s: %w", e.Service.ID, err))
		}
	}
	return errors.Join(failed...)
}

// isDeregistered reports whether a service is known to be missing. Deregistering it again is denied, since that needs node:write.
func (t *Catalog) isDeregistered(ctx context.Context, servers *api.Client, e *api.CatalogRegistration) bool {
	_, err := servers.Raw().Write("/v1/txn", []txnOp{serviceOp(api.ServiceGet, e)}, nil, t.writeOptions(ctx))
	return isMissing(err)
}

// serviceOp returns an operation that only identifies a service. The name lets a token learn that its own service is missing.
func serviceOp(verb api.ServiceOp, e *api.CatalogRegistration) txnOp {
	key := api.AgentService{ID: e.Service.ID, Service: e.Service.Service, Partition: e.Partition, Namespace: e.Service.Namespace}
	return txnOp{Service: &api.ServiceTxnOp{Verb: verb, Node: e.Node, Service: key}}
}

// isMissing reports whether a transaction of reads has failed because an object does not exist.
func isMissing(err error) bool {
	var status api.StatusError
	return errors.As(err, &status) && status.Code == http.StatusConflict
}

// mayBeMissing reports whether an update may have failed because the task is missing in the catalog. Consul returns status 500
// for that, as it does in an outage.
func mayBeMissing(err error) bool {
	return rejected(err) || reason.Is(err, reason.ServiceNotRegistered)
}

// rejected reports whether the servers have rejected a transaction. Its operations are then sent one by one, since some
// may be allowed, and only their statuses tell a denial from an invalid request.
func rejected(err error) bool {
	var status api.StatusError
	return errors.As(err, &status) && status.Code < http.StatusInternalServerError && status.Code != http.StatusTooManyRequests
}

// writeOptions returns write options with the partition and namespace of the task.
func (t *Catalog) writeOptions(ctx context.Context) *api.WriteOptions {
	partition, namespace := t.Config.Scope()
	return (&api.WriteOptions{Partition: partition, Namespace: namespace}).WithContext(ctx)
}
