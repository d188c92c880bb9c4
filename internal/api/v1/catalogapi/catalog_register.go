package catalogapi

import (
	"cmp"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// registerBody is the body of PUT /v1/catalog/register. The scope may be given for the registration and for each part.
type registerBody struct {
	ID              string
	Node            string
	Address         string
	Datacenter      string
	TaggedAddresses map[string]string
	NodeMeta        map[string]string
	Locality        *catalog.Locality
	Service         *catalog.SentService
	Check           *catalog.SentCheck
	Checks          []catalog.SentCheck
	SkipNodeUpdate  bool
	WriteRequest    writeRequest
	tenancy.Scope
}

var ignoredOfRegistration = [][]string{
	httpserver.Fields("", "WriteRequest"),
	httpserver.Indexes("Service", "PeerName", "ContentHash", "Datacenter"),
	httpserver.Indexes("Check", "PeerName", "ServiceName", "ServiceTags", "Definition.SessionName"),
	httpserver.Indexes("Checks", "PeerName", "ServiceName", "ServiceTags", "Definition.SessionName"),
}

// writeRequest has the token that old clients send in the body. It is ignored: the token of a request is in the header
// or query.
type writeRequest struct{ Token logging.Secret }

// catalogRegister handles PUT /v1/catalog/register.
func (a *API) catalogRegister(r *httpserver.Request) (any, error) {
	var body registerBody
	if err := r.Decode(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	if err := r.CheckDatacenter(body.Datacenter); err != nil {
		return nil, err
	}
	checks := body.Checks
	if body.Check != nil {
		checks = append(checks, *body.Check)
	}
	parts := []tenancy.Scope{}
	if s := body.Service; s != nil {
		parts = append(parts, s.Scope)
	}
	for i := range checks {
		parts = append(parts, checks[i].Scope)
	}
	for _, p := range parts {
		if httpserver.NamesDiffer(p.Namespace, body.Namespace) || httpserver.NamesDiffer(p.Partition, body.Partition) {
			return nil, httpserver.ErrMismatch
		}
		body.Scope = tenancy.Scope{Namespace: cmp.Or(body.Namespace, p.Namespace), Partition: cmp.Or(body.Partition, p.Partition)}
	}
	if err := r.BodyScope(&body.Scope); err != nil {
		return nil, err
	}
	if err := a.Catalog.Register(r.Context(), r.Caller, body.registration(checks)); err != nil {
		return nil, err
	}
	if body.Service != nil {
		if long := ca.CheckServiceName(body.Service.LookupName()); long != nil { // accepted, since the service has had this name before
			r.Warn([]string{long.Error()})
		}
		r.Warn(body.Service.Warnings())
		if err := envoyvalidate.Registration(&body.Service.Service); err != nil {
			r.Warn([]string{err.Error()})
		}
		if proven := provenTask(r.Caller, &body.Service.Service); proven != "" && proven != body.Service.Task() {
			r.Warn([]string{"the task-id in Meta is not " + proven + ", whose login created the token: the instance has no part in deployments"})
		}
	}
	return true, nil
}

// registration returns the registration in the body.
func (b *registerBody) registration(checks []catalog.SentCheck) Registration {
	out := Registration{
		Scope: b.Scope, SkipNodeUpdate: b.SkipNodeUpdate,
		Node: catalog.Node{
			ID: b.ID, Node: b.Node, Address: b.Address, TaggedAddresses: b.TaggedAddresses, Meta: b.NodeMeta, Locality: b.Locality,
		},
	}
	if s := b.Service; s != nil {
		out.Service = &s.Service
		s.CreateIndex, s.ModifyIndex = 0, 0
	}
	for _, sent := range checks {
		out.Checks = append(out.Checks, sent.ToCheck())
	}
	return out
}

// deregistration is the body of PUT /v1/catalog/deregister.
type deregistration struct {
	Node, Address, Datacenter, ServiceID, CheckID string
	WriteRequest                                  writeRequest
	tenancy.Scope
}

// catalogDeregister handles PUT /v1/catalog/deregister.
func (a *API) catalogDeregister(r *httpserver.Request) (any, error) {
	var body deregistration
	if err := r.DecodeScoped(httpserver.DecodeFailed, &body, &body.Scope); err != nil {
		return nil, err
	}
	if err := r.CheckDatacenter(body.Datacenter); err != nil {
		return nil, err
	}
	return true, a.Catalog.Deregister(r.Context(), r.Caller, Deregistration{
		Scope: body.Scope, Node: body.Node, ServiceID: body.ServiceID, CheckID: body.CheckID,
	})
}
