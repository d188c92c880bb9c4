package aclapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/model/acl"
)

func (a *API) roleRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/acl/role", httpserver.OnLeader, "acl:write", "acl.role.create", a.roleCreate).
			Ignoring(httpserver.Indexes("", "Hash")),
		httpserver.Get("/v1/acl/role/{role_id}", httpserver.OnServer, "acl:read", "acl.role.read", a.roleRead),
		httpserver.Put("/v1/acl/role/{role_id}", httpserver.OnLeader, "acl:write", "acl.role.update", a.roleUpdate).
			Ignoring(httpserver.Indexes("", "Hash")),
		httpserver.Delete("/v1/acl/role/{role_id}", httpserver.OnLeader, "acl:write", "acl.role.delete", a.roleDelete),
		httpserver.Get("/v1/acl/role/name/{role_name}", httpserver.OnServer, "acl:read", "acl.role.read", a.roleRead),
		httpserver.Get("/v1/acl/roles", httpserver.OnServer, "acl:read", "acl.role.list", a.roleList, httpserver.AnyNamespace),
	}
}

// roleCreate handles PUT /v1/acl/role.
func (a *API) roleCreate(r *httpserver.Request) (any, error) {
	var role acl.Role
	if err := r.DecodeScoped("Role decoding failed", &role, &role.Scope); err != nil {
		return nil, err
	}
	if r.Query.Has(operation.KeepID) {
		return a.Roles.Import(r.Context(), r.Caller, role)
	}
	return a.Roles.Create(r.Context(), r.Caller, role)
}

// roleRead handles GET /v1/acl/role/:id and /v1/acl/role/name/:name.
func (a *API) roleRead(r *httpserver.Request) (any, error) {
	return r.Answer(a.Roles.Read(r.Context(), r.Caller, RoleRead{
		Scope: r.Scope, ID: r.PathValue("role_id"), Name: unescape(r.PathValue("role_name")), Read: r.Read,
	}))
}

// roleUpdate handles PUT /v1/acl/role/:id.
func (a *API) roleUpdate(r *httpserver.Request) (any, error) {
	var role acl.Role
	if err := r.DecodeScoped("Role decoding failed", &role, &role.Scope); err != nil {
		return nil, err
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return a.Roles.Update(r.Context(), r.Caller, r.PathValue("role_id"), role, cas)
}

// roleDelete handles DELETE /v1/acl/role/:id.
func (a *API) roleDelete(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return true, a.Roles.Delete(r.Context(), r.Caller, r.Scope, r.PathValue("role_id"), cas)
}

// roleList handles GET /v1/acl/roles.
func (a *API) roleList(r *httpserver.Request) (any, error) {
	return r.Answer(a.Roles.List(r.Context(), r.Caller, RoleList{
		Scope: r.Scope, Policy: r.Query.Get("policy"), Read: r.Read,
	}))
}
