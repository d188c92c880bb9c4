package peeringapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// API serves peerings. All fields are required.
type API struct {
	*operation.Backend
	Streams    Streams
	Datacenter string
	Off        bool // peering.enabled is false
	NoMesh     bool // there is no mesh CA, whose roots a token needs
}

// Subject returns the routes.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes: []httpserver.Route{
			httpserver.Post("/v1/peering/token", httpserver.OnLeader, "peering:write", "peering.generate_token", a.generateToken,
				httpserver.NoNamespace).
				Ignoring(httpserver.Fields("", "Token")),
			httpserver.Post("/v1/peering/establish", httpserver.OnLeader, "peering:write", "peering.establish", a.establish, httpserver.NoNamespace).
				Ignoring(httpserver.Fields("", "Token")),
			httpserver.Get("/v1/peerings", httpserver.OnLeader, "peering:read", "peering.list", a.list, httpserver.NoNamespace),
			httpserver.Get("/v1/peering/{peering}", httpserver.OnLeader, "peering:read", "peering.read", a.read, httpserver.NoNamespace),
			httpserver.Delete("/v1/peering/{peering}", httpserver.OnLeader, "peering:write", "peering.delete", a.delete, httpserver.NoNamespace),
			httpserver.Get("/v1/imported-services", httpserver.OnServer, "mesh:read", "peering.imported_services", a.imported, httpserver.NoNamespace),
		},
		Missing: map[string]string{"peering": "Missing peering name"},
		Metrics: map[string]string{
			"peering.generate_token": "peering.generate_token",
			"peering.establish":      "peering.establish",
			"peering.delete":         "peering.delete",
		},
	}
}

// target is the part of a body that selects the partition.
type target struct {
	Partition  string
	Datacenter string         // of older clients, such as Terraform's provider
	Token      logging.Secret // the same; the token of the request counts
}

// scope returns the partition for a request with the body t.
func (t *target) scope(r *httpserver.Request) (tenancy.Scope, error) {
	s := tenancy.Scope{Partition: t.Partition}
	if err := r.CheckDatacenter(t.Datacenter); err != nil {
		return s, err
	}
	err := r.BodyScope(&s)
	return s, err
}

// generateToken handles POST /v1/peering/token.
func (a *API) generateToken(r *httpserver.Request) (any, error) {
	var body struct {
		TokenRequest
		target
	}
	err := r.Decode(httpserver.DecodeFailed, &body)
	if err == nil {
		body.Scope, err = body.scope(r)
	}
	if err != nil {
		return nil, err
	}
	token, err := a.GenerateToken(r.Context(), r.Caller, body.TokenRequest)
	return struct{ PeeringToken logging.Secret }{token}, err
}

// establish handles POST /v1/peering/establish.
func (a *API) establish(r *httpserver.Request) (any, error) {
	var body struct {
		EstablishRequest
		target
	}
	err := r.Decode(httpserver.DecodeFailed, &body)
	if err == nil {
		body.Scope, err = body.scope(r)
	}
	if err != nil {
		return nil, err
	}
	warning, err := a.Establish(r.Context(), r.Caller, body.EstablishRequest)
	if warning != "" {
		r.Warn([]string{warning})
	}
	return struct{}{}, err
}

// list handles GET /v1/peerings.
func (a *API) list(r *httpserver.Request) (any, error) {
	return r.Answer(a.List(r.Context(), r.Caller, r.Scope.Partition, r.Read))
}

// read handles GET /v1/peering/:name.
func (a *API) read(r *httpserver.Request) (any, error) {
	name := r.PathValue("peering")
	v, meta, err := a.Read(r.Context(), r.Caller, r.Scope.Partition, name, r.Read)
	if err == nil && v == nil {
		r.Meta = &meta
		return nil, errs.Errorf(errs.NotFound, "Peering not found for %q", name)
	}
	return r.Answer(v, meta, err)
}

// delete handles DELETE /v1/peering/:name.
func (a *API) delete(r *httpserver.Request) (any, error) {
	return httpserver.Empty{}, a.Delete(r.Context(), r.Caller, r.Scope.Partition, r.PathValue("peering"))
}

// imported handles GET /v1/imported-services.
func (a *API) imported(r *httpserver.Request) (any, error) {
	return r.Answer(a.Imported(r.Context(), r.Caller, tenancy.Scope{Partition: r.Scope.Partition, Namespace: tenancy.DefaultName}, r.Read))
}
