// Package caapi holds the operations and routes of the mesh CA: roots, configuration, leaves, and auto_encrypt.
package caapi

import (
	"context"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/model/acl"
)

// RootLister returns the roots of the mesh CA: a server from its state, a client agent from its cache.
type RootLister interface {
	List(ctx context.Context, caller acl.Caller, r operation.Read) (CARootList, operation.Meta, error)
}

// LeafCache has the leaf certificates of this agent's services.
type LeafCache interface {
	// Leaf returns the leaf certificate of a service and its age; hit reports a cached certificate.
	Leaf(ctx context.Context, q LeafRead) (leaf Leaf, age time.Duration, hit bool, err error)
}

// API serves the routes of the mesh CA and of auto_encrypt.
type API struct {
	CARoots      RootLister
	CAConfigs    *CAConfigs
	Agent        LeafCache
	AutoEncrypts *AutoEncrypts
	Leafs        *Leafs
}

const noRootsPermission = "none: no ACL permission is needed; CA roots are public"

const onlyServers = "none: no ACL permission is needed; servers call this route after their own check"

// Subject returns the routes of the CA.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes: []httpserver.Route{
			httpserver.Get("/v1/connect/ca/roots", httpserver.OnServer, noRootsPermission, "connect.ca.roots", a.caRoots, httpserver.NoNamespace),
			httpserver.Get("/v1/connect/ca/configuration", httpserver.OnServer, "operator:write", "connect.ca.configuration.read", a.caConfigRead),
			httpserver.Put("/v1/connect/ca/configuration", httpserver.OnLeader, "operator:write", "connect.ca.configuration.set", a.caConfigSet).
				Ignoring(httpserver.Indexes("")),
			httpserver.Get("/v1/connect/ca/rotation", httpserver.OnLeader, "operator:write", "connect.ca.rotation.read", a.rotationRead),
			httpserver.Put("/v1/connect/ca/rotation", httpserver.OnLeader, "operator:write", "connect.ca.rotation.change", a.rotationChange),
			httpserver.Get("/v1/agent/connect/ca/roots", httpserver.Local, noRootsPermission, "agent.connect.ca.roots", a.agentCARoots, httpserver.LocalRead|httpserver.NoPartition),
			httpserver.Get("/v1/agent/connect/ca/leaf/{service...}", httpserver.Local, "service:write", "agent.connect.ca.leaf", a.agentLeaf, httpserver.LocalRead|httpserver.LocalNamespace),
		},
		Internal: []httpserver.Route{
			httpserver.Post(serverport.SignPath, httpserver.Local, "node:write", "internal.auto_encrypt.sign", a.signAgent, httpserver.AnyPartition),
			httpserver.Post("/internal/connect/sign", httpserver.Local, "service:write", "internal.connect.sign", a.signLeaf,
				httpserver.AnyPartition|httpserver.FromAgent|httpserver.Audited),
			httpserver.Get(meshca.SigningPath, httpserver.Local, onlyServers, "internal.connect.ca.signing", a.signing, httpserver.FromServer),
			httpserver.Post(meshca.IssuePath, httpserver.Local, onlyServers, "internal.connect.ca.issue", a.issue, httpserver.FromServer),
		},
	}
}

// caRoots handles GET /v1/connect/ca/roots; with ?pem=true the response is the certificates only, the active root
// first.
func (a *API) caRoots(r *httpserver.Request) (any, error) {
	list, meta, err := a.CARoots.List(r.Context(), r.Caller, r.Read)
	if err != nil {
		return nil, err
	}
	r.Meta = &meta
	if r.Query.Get("pem") != "true" {
		return list, nil
	}
	var chain strings.Builder
	for _, root := range list.Roots {
		chain.WriteString(root.RootCert)
	}
	return httpserver.Document{ContentType: "application/pem-certificate-chain", Text: chain.String()}, nil
}

// agentCARoots handles GET /v1/agent/connect/ca/roots. The agent's cache is current, since servers push each change.
func (a *API) agentCARoots(r *httpserver.Request) (any, error) {
	r.Reply.Set("X-Cache", "HIT")
	r.Reply.Set("Age", "0")
	return a.caRoots(r)
}

// caConfigRead handles GET /v1/connect/ca/configuration.
func (a *API) caConfigRead(r *httpserver.Request) (any, error) {
	return r.Answer(a.CAConfigs.Read(r.Context(), r.Caller, r.Read))
}

// caConfigSet handles PUT /v1/connect/ca/configuration.
func (a *API) caConfigSet(r *httpserver.Request) (any, error) {
	var body CAConfig
	if err := r.DecodeAnyCase("Request decode failed", &body); err != nil {
		return nil, err
	}
	warnings, err := a.CAConfigs.setWithWarnings(r.Context(), r.Caller, body)
	r.Warn(warnings)
	return httpserver.Empty{}, err
}

// rotationRead handles GET /v1/connect/ca/rotation.
func (a *API) rotationRead(r *httpserver.Request) (any, error) {
	return a.CAConfigs.Rotation(r.Context(), r.Caller)
}

// rotationChange handles PUT /v1/connect/ca/rotation.
func (a *API) rotationChange(r *httpserver.Request) (any, error) {
	var body RotationChange
	if err := r.DecodeAnyCase(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	return true, a.CAConfigs.ChangeRotation(r.Context(), r.Caller, body)
}

// signing handles GET /internal/connect/ca/signing.
func (a *API) signing(*httpserver.Request) (any, error) {
	return a.Leafs.Signers.SigningByRoot(a.Leafs.Store.Read())
}

// issue handles POST /internal/connect/ca/issue.
func (a *API) issue(r *httpserver.Request) (any, error) {
	var req meshca.IssueRequest
	if err := r.Decode(httpserver.DecodeFailed, &req); err != nil {
		return nil, err
	}
	return a.Leafs.Signers.Issue(r.Context(), req)
}

// agentLeaf handles GET /v1/agent/connect/ca/leaf/:service.
func (a *API) agentLeaf(r *httpserver.Request) (any, error) {
	if r.PathValue("service") == "" {
		return nil, errs.New(errs.Invalid, "the name of a service is required")
	}
	leaf, age, hit, err := a.Agent.Leaf(limit.WithSource(r.Context(), r.Source()), LeafRead{
		Caller: r.Caller, Token: r.Token, Service: r.PathValue("service"), Scope: r.Scope, Read: r.Read,
	})
	if err != nil {
		return nil, err
	}
	r.Reply.Set("X-Cache", "MISS")
	if hit {
		r.Reply.Set("X-Cache", "HIT")
		r.Reply.Set("Age", strconv.Itoa(int(age.Seconds())))
	}
	r.Meta = &operation.Meta{Index: leaf.ModifyIndex, KnownLeader: true}
	return leaf, nil
}

// signAgent handles POST /internal/auto-encrypt/sign.
func (a *API) signAgent(r *httpserver.Request) (any, error) {
	var req SignRequest
	if err := r.DecodeScoped("Request decode failed", &req, &req.Scope); err != nil {
		return nil, err
	}
	if from, err := netip.ParseAddrPort(httpserver.ConnectionOf(r.Request)); err == nil {
		req.From = from.Addr()
	}
	return a.AutoEncrypts.Sign(r.Context(), r.Caller, req)
}

// signLeaf handles POST /internal/connect/sign.
func (a *API) signLeaf(r *httpserver.Request) (any, error) {
	var req LeafRequest
	if err := r.Decode("Request decode failed", &req); err != nil {
		return nil, err
	}
	return a.Leafs.Sign(limit.WithSource(r.Context(), r.Source()), r.Caller, req)
}
