// Package silenceapi sets, ends and lists the silences of services. Package attentionapi applies them.
package silenceapi

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// retention is how long an expired silence stays stored, so that an error which has outlasted it counts as a new alarm.
const retention = 10 * time.Minute

// API has the operations on silences.
type API struct{ *operation.Backend }

// Subject returns the routes of silences.
func (a *API) Subject() httpserver.Subject {
	const path, write = silence.Path + "/{service...}", "routing:write or operator:write"
	return httpserver.Subject{Routes: []httpserver.Route{
		httpserver.Get(silence.Path, httpserver.OnServer, "service:read", "connect.silence.list", a.list, httpserver.AnyNamespace),
		httpserver.Put(path, httpserver.OnLeader, write, "connect.silence.set", a.set, httpserver.InNamespace),
		httpserver.Delete(path, httpserver.OnLeader, write, "connect.silence.end", a.end, httpserver.InNamespace),
	}}
}

// List returns the active silences of the services in a scope that the caller may read.
func (a *API) List(ctx context.Context, caller acl.Caller, scope tenancy.Scope, r operation.Read,
) (active []*silence.Silence, meta operation.Meta, err error) {
	caller.SkipCheck() // an empty list needs no permission
	meta, err = a.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		rows, err := tx.Silences(ws, scope)
		active = []*silence.Silence{}
		for _, s := range rows {
			if s.IsActive(a.Time()) && caller.Allowed(s.Scope, acl.ServiceRead, s.Service) {
				active = append(active, s.ShownTo(caller))
			}
		}
		return tx.LastIndex(state.TableSilences), err
	})
	slices.SortFunc(active, func(a, b *silence.Silence) int { return a.Of().Compare(b.Of()) })
	return active, meta, err
}

// Set silences a service, and replaces its earlier silence. The service need not have instances. With cas the active silence
// must have that ModifyIndex, 0 for none.
func (a *API) Set(ctx context.Context, caller acl.Caller, service configentry.Service, req silence.Request,
	cas *uint64,
) (*silence.Silence, error) {
	if err := caller.RequireRouting(service.Scope); err != nil {
		return nil, err
	}
	s, err := req.Silence(service, a.Time())
	if err != nil {
		return nil, err
	}
	if err := a.checkName(service); err != nil {
		return nil, err
	}
	if author := caller.Author(); author != nil {
		s.By = author.Name
	}
	if err := a.store(ctx, s, cas); err != nil {
		return nil, err
	}
	return a.Store.Read().Silence(s.Scope, s.Service)
}

// checkName rejects a name such as "api,web", whose silence would cover nothing.
func (a *API) checkName(service configentry.Service) error {
	if catalog.IsOneName(service.Name) {
		return nil
	}
	registered, err := a.Store.Read().ServiceName(service.Scope, service.Name)
	if err != nil || registered != nil {
		return err
	}
	return errs.Errorf(errs.Invalid, "%.40q is not the name of a service: a silence is for one service, "+
		"and its namespace and partition are set separately", service.Name)
}

// End lets the silence of a service expire now. It returns errs.Invalid if there is none. cas is as in Set.
func (a *API) End(ctx context.Context, caller acl.Caller, service configentry.Service, cas *uint64) error {
	if err := caller.RequireRouting(service.Scope); err != nil {
		return err
	}
	stored, err := a.Store.Read().Silence(service.Scope, service.Name)
	if err != nil {
		return err
	}
	if !stored.IsActive(a.Time()) {
		return errs.Errorf(errs.Invalid, "the service %.100q has no silence", service)
	}
	ended := *stored
	ended.Expires = a.Time().UTC().Truncate(time.Second)
	return a.store(ctx, ended, cas)
}

func (a *API) store(ctx context.Context, s silence.Silence, cas *uint64) error {
	now := a.Time()
	active := func(tx *state.Tx) (*silence.Silence, error) {
		stored, err := tx.Silence(s.Scope, s.Service)
		if !stored.IsActive(now) {
			return nil, err
		}
		return stored, err
	}
	return operation.ProposeIf(ctx, a.Raft, fsm.SilenceSet{Silence: s, Prune: now.Add(-retention).UTC()}, cas, active)
}

func serviceOf(r *httpserver.Request) configentry.Service {
	return configentry.Service{Name: r.PathValue("service"), Scope: r.Scope}
}

// list handles GET /v1/connect/silences.
func (a *API) list(r *httpserver.Request) (any, error) {
	return r.Answer(a.List(r.Context(), r.Caller, r.Scope, r.Read))
}

// set handles PUT /v1/connect/silences/{service}.
func (a *API) set(r *httpserver.Request) (any, error) {
	var req silence.Request
	if err := r.Decode(httpserver.DecodeFailed, &req); err != nil {
		return nil, err
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return a.Set(r.Context(), r.Caller, serviceOf(r), req, cas)
}

// end handles DELETE /v1/connect/silences/{service}.
func (a *API) end(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return true, a.End(r.Context(), r.Caller, serviceOf(r), cas)
}
