package configapi

import (
	"context"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (a *API) chainRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/discovery-chain/{service...}", httpserver.OnServer, "service:read", "discovery_chain.read", a.discoveryChain, httpserver.RefreshedCache),
		httpserver.Post("/v1/discovery-chain/{service...}", httpserver.OnServer, "service:read", "discovery_chain.read", a.discoveryChain),
	}
}

// chainOptions is the body of POST /v1/discovery-chain: overrides from the settings of a proxy's upstream.
type chainOptions struct {
	OverrideMeshGateway    configentry.MeshGateway
	OverrideProtocol       string
	OverrideConnectTimeout jsontype.OptionalDuration
}

// discoveryChain handles GET and POST /v1/discovery-chain/{service}.
func (a *API) discoveryChain(r *httpserver.Request) (any, error) {
	var options chainOptions
	if err := r.DecodeOptional(httpserver.DecodeFailed, &options); err != nil {
		return nil, err
	}
	req := discoverychain.Request{
		Service: configentry.Service{Name: r.PathValue("service"), Scope: r.Scope}, Datacenter: r.API.Datacenter,
		Protocol: options.OverrideProtocol, MeshGateway: options.OverrideMeshGateway.Mode, ConnectTimeout: time.Duration(options.OverrideConnectTimeout),
	}
	if dc := r.Query.Get("compile-dc"); dc != "" {
		req.Datacenter = strings.ToLower(dc)
	}
	found, meta, err := a.Entries.Chain(r.Context(), r.Caller, req, r.Read)
	return r.Answer(struct{ Chain *discoverychain.Chain }{found}, meta, err)
}

// Chain returns the discovery chain of a service. It needs service:read on the service.
func (e *ConfigEntries) Chain(ctx context.Context, caller acl.Caller, req discoverychain.Request, read operation.Read) (*discoverychain.Chain, operation.Meta, error) {
	var out *discoverychain.Chain
	meta, err := e.Block(ctx, caller, read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := caller.Require(req.Scope, acl.ServiceRead, req.Name); err != nil {
			return 0, err
		}
		roots, err := tx.CARoots(ws)
		if err != nil {
			return 0, err
		}
		for _, r := range roots {
			if r.Active {
				req.TrustDomain = r.TrustDomain
			}
		}
		if req.DefaultGroup, err = tx.DefaultGroup(ws, req.Partition); err != nil {
			return 0, err
		}
		out, err = discoverychain.Compile(func(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
			found, _, err := tx.ConfigEntry(ws, k, s, name)
			return found, err
		}, req)
		return tx.LastIndex(state.TableConfigEntries, state.TableCARoots), err // the names of targets have the trust domain
	})
	return out, meta, err
}
