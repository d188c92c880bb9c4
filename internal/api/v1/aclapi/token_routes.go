package aclapi

import (
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/model/acl"
)

func (a *API) tokenRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/acl/token", httpserver.OnLeader, "acl:write", "acl.token.create", a.tokenCreate, httpserver.Primary).
			Ignoring(ignoredOfToken),
		httpserver.Get("/v1/acl/token/self", httpserver.OnServer, "none: no permission is needed to read your own token",
			"acl.token.self", a.tokenSelf,
			httpserver.NoDefaultToken|httpserver.NoNamespace),
		httpserver.Post("/v1/acl/token/renew", httpserver.OnLeader, "token: any valid token is enough to request its own renewal",
			"acl.token.renew", a.tokenRenew,
			httpserver.NoDefaultToken|httpserver.NoNamespace|httpserver.NoWait),
		httpserver.Put("/v1/acl/token/renew", httpserver.OnLeader, "token: any valid token is enough to request its own renewal",
			"acl.token.renew", a.tokenRenew,
			httpserver.NoDefaultToken|httpserver.NoNamespace|httpserver.NoWait), // the published client cannot POST
		httpserver.Get("/v1/acl/token/{accessor}", httpserver.OnServer, "acl:read", "acl.token.read", a.tokenRead),
		httpserver.Put("/v1/acl/token/{accessor}", httpserver.OnLeader, "acl:write", "acl.token.update", a.tokenUpdate, httpserver.Primary).
			Ignoring(ignoredOfToken, httpserver.Fields("", "AuthMethodNamespace")),
		httpserver.Delete("/v1/acl/token/{accessor}", httpserver.OnLeader, "acl:write", "acl.token.delete", a.tokenDelete),
		httpserver.Put("/v1/acl/token/{accessor}/clone", httpserver.OnLeader, "acl:write", "acl.token.clone", a.tokenClone).
			Ignoring(ignoredOfToken, ignoredOfClone),
		httpserver.Get("/v1/acl/tokens", httpserver.OnServer, "acl:read", "acl.token.list", a.tokenList, httpserver.AnyNamespace),
	}
}

// tokenCreate handles PUT /v1/acl/token.
func (a *API) tokenCreate(r *httpserver.Request) (any, error) {
	req, err := tokenToWrite(r)
	if err != nil {
		return nil, err
	}
	t, err := a.Tokens.Create(r.Context(), r.Caller, req)
	return withAccessor(t, req.AccessorID), err
}

// withAccessor returns t with its accessor in the case of the request. Accessors are stored in lower case, and clients
// such as Terraform compare them as text.
func withAccessor(t *acl.Token, requested string) *acl.Token {
	if t == nil || !strings.EqualFold(t.AccessorID, requested) {
		return t
	}
	shown := *t
	shown.AccessorID = requested
	return &shown
}

// tokenSelf handles GET /v1/acl/token/self. Requests without a token do not get the agent's default token, since access
// to the agent must not reveal the secret.
func (a *API) tokenSelf(r *httpserver.Request) (any, error) {
	t, meta, err := a.Tokens.Self(r.Context(), r.Token, r.Read)
	if err != nil {
		return nil, err
	}
	key, err := a.Tokens.Resolver.PermissionsKey(r.Token)
	r.Reply[permissionsHeader] = []string{key}
	return r.Answer(t, meta, err)
}

// permissionsHeader is equal for tokens with the same permissions. The web UI renders pages once for all of them.
const permissionsHeader = "X-Lictor-Permissions"

// tokenRenew handles POST and PUT /v1/acl/token/renew. A request without a token does not renew the agent's own token.
func (a *API) tokenRenew(r *httpserver.Request) (any, error) {
	return a.Tokens.Renew(r.Context(), r.Caller)
}

// tokenRead handles GET /v1/acl/token/:accessor.
func (a *API) tokenRead(r *httpserver.Request) (any, error) {
	accessor := r.PathValue("accessor")
	t, meta, err := a.Tokens.Read(r.Context(), r.Caller, TokenRead{
		Scope: r.Scope, AccessorID: accessor, Expanded: r.Query.Has("expanded"), Redact: r.Query.Has("redact"), Read: r.Read,
	})
	if err == nil {
		t.Token = *withAccessor(&t.Token, accessor)
	}
	return r.Answer(t, meta, err)
}

// tokenBody is a token in a request. A client may send back what it has read with ?expanded.
type tokenBody struct {
	TokenWrite
	operation.Expansion
}

var (
	ignoredOfToken = httpserver.Indexes("", "Hash", "CreateTime", "Principal", "ExpandedPolicies", "ExpandedRoles",
		"NamespaceDefaultPolicyIDs", "NamespaceDefaultRoleIDs", "AgentACLDefaultPolicy", "AgentACLDownPolicy", "ResolvedByAgent")
	// A clone takes these fields from the original.
	ignoredOfClone = httpserver.Fields("", "AccessorID", "SecretID", "Policies", "Roles", "ServiceIdentities", "NodeIdentities",
		"TemplatedPolicies", "Local", "AuthMethod", "AuthMethodNamespace", "ExpirationTime", "ExpirationTTL")
)

// tokenToWrite decodes a token. A global token is written in the primary datacenter, a local token in the requested
// datacenter.
func tokenToWrite(r *httpserver.Request) (TokenWrite, error) {
	var req tokenBody
	if err := r.DecodeScoped("Token decoding failed", &req, &req.Scope); err != nil {
		return req.TokenWrite, err
	}
	if req.Local && r.OtherDC {
		return req.TokenWrite, httpserver.ErrNoPath
	}
	return req.TokenWrite, nil
}

// tokenUpdate handles PUT /v1/acl/token/:accessor.
func (a *API) tokenUpdate(r *httpserver.Request) (any, error) {
	req, err := tokenToWrite(r)
	if err != nil {
		return nil, err
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	accessor := r.PathValue("accessor")
	t, err := a.Tokens.Update(r.Context(), r.Caller, accessor, req, cas)
	return withAccessor(t, accessor), err
}

// tokenClone handles PUT /v1/acl/token/:accessor/clone.
func (a *API) tokenClone(r *httpserver.Request) (any, error) {
	var req tokenBody
	if err := r.DecodeScoped("Token decoding failed", &req, &req.Scope); err != nil {
		return nil, err
	}
	return a.Tokens.Clone(r.Context(), r.Caller, r.PathValue("accessor"), req.TokenWrite)
}

// tokenDelete handles DELETE /v1/acl/token/:accessor.
func (a *API) tokenDelete(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return true, a.Tokens.Delete(r.Context(), r.Caller, r.Scope, r.PathValue("accessor"), cas)
}

// tokenList handles GET /v1/acl/tokens.
func (a *API) tokenList(r *httpserver.Request) (any, error) {
	page, err := r.Page()
	if err != nil {
		return nil, err
	}
	return r.Answer(a.Tokens.List(r.Context(), r.Caller, TokenList{
		Page:  page,
		Scope: r.Scope, Policy: r.Query.Get("policy"), Role: r.Query.Get("role"),
		ServiceName: r.Query.Get("servicename"), AuthMethod: r.Query.Get("authmethod"),
		AuthMethodNamespace: r.Query.Get("authmethod-ns"), Redact: r.Query.Has("redact"), Read: r.Read,
	}))
}
