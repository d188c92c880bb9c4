package configapi

import (
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	readsEntries  = "service:read, intention:read or mesh:read, depending on the kind of config entry"
	writesEntries = "service:write, intention:write, mesh:write or routing:write, depending on the kind of config entry"
)

func (a *API) configEntryRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/config", httpserver.OnLeader, writesEntries, "config.write", a.configPut,
			httpserver.AnyNamespace|httpserver.EntryBody).
			Ignoring(ignoredOfEntry("")),
		httpserver.Get("/v1/config/{entry_kind}", httpserver.OnServer, readsEntries, "config.list", a.configList, httpserver.AnyNamespace),
		httpserver.Delete("/v1/config/{entry_kind}", httpserver.OnLeader,
			"token: any valid ACL token is accepted; the request always fails, since its path has no config entry name", "config.delete",
			a.configDelete, httpserver.AnyNamespace),
		httpserver.Get("/v1/config/{entry_kind}/{entry_name...}", httpserver.OnServer, readsEntries, "config.read", a.configGet, httpserver.AnyNamespace),
		httpserver.Delete("/v1/config/{entry_kind}/{entry_name...}", httpserver.OnLeader, writesEntries, "config.delete", a.configDelete, httpserver.AnyNamespace),
		httpserver.Put("/v1/config-txn", httpserver.OnLeader, writesEntries, "config.txn", a.configTxn, httpserver.EntriesBody).
			Ignoring(ignoredOfEntry("Entry")),
		httpserver.Get("/v1/exported-services", httpserver.OnServer, "mesh:read", "config.exported_services", a.exportedServices),
	}
}

// ignoredOfEntry returns the read-only fields of the config entry at a path of the body.
func ignoredOfEntry(path string) []string {
	return httpserver.Indexes(path, "Hash", "Status", "Sources.Precedence", "Sources.LegacyID", "Sources.LegacyMeta",
		"Sources.LegacyCreateTime", "Sources.LegacyUpdateTime")
}

// configPut handles PUT /v1/config.
func (a *API) configPut(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	var entry configentry.Write
	if err := r.ParseBody(func(text []byte) error {
		if entry, err = configentry.DecodeWriteJSON(text); err != nil {
			return errs.Errorf(errs.Invalid, "Request decoding failed: %w", err)
		}
		return nil
	}); err != nil {
		return nil, err
	}
	if err := r.BodyScopeBy(scopeParser(entry.Kind), &entry.Scope); err != nil {
		return nil, err
	}
	idle := slices.Concat(configentry.Warnings(entry.Entry), entry.ValueWarnings(), entry.Converted)
	before := a.Entries.Store.Read()
	unknownPeer, err := peerWarnings(before, r.Caller, entry.Entry)
	if err != nil {
		return nil, err
	}
	out, err := a.Entries.Set(r.Context(), r.Caller, *entry.Entry, cas, entry.Cleared...)
	if out.Done {
		if err := envoyvalidate.EntryFields(entry.Entry); err != nil {
			idle = append(idle, err.Error())
		}
		r.Warn(slices.Concat(out.Warnings, idle, unknownPeer))
		a.warnOfChange(r, before, entry.Kind, entry.Destination())
		a.warnOfProxies(r, entry.Kind, configentry.Service{Name: entry.Name, Scope: entry.Scope})
	}
	return out.Done, err
}

// scopeParser returns the parser for the scope of a kind: intentions allow the wildcard namespace.
func scopeParser(k configentry.Kind) func(partition, namespace string) (tenancy.Scope, error) {
	if k == configentry.KindServiceIntentions {
		return tenancy.ParseWildcard
	}
	return tenancy.Parse
}

// entryRead returns the entry in the path, or without a name the kind.
func entryRead(r *httpserver.Request) (ConfigEntryRead, error) {
	req := ConfigEntryRead{Name: r.PathValue("entry_name"), Filter: r.Query.Get("filter"), Read: r.Read}
	var err error
	if req.Kind, err = configentry.ParseKind(r.PathValue("entry_kind")); err != nil {
		return req, err
	}
	req.Scope, err = scopeParser(req.Kind)(r.Scope.Partition, r.Scope.Namespace)
	return req, err
}

// configList handles GET /v1/config/:kind.
func (a *API) configList(r *httpserver.Request) (any, error) {
	req, err := entryRead(r)
	if err != nil {
		return nil, err
	}
	list, meta, err := a.Entries.List(r.Context(), r.Caller, req)
	return r.Answer(list, meta, err)
}

// configGet handles GET /v1/config/:kind/:name.
func (a *API) configGet(r *httpserver.Request) (any, error) {
	req, err := entryRead(r)
	if err != nil {
		return nil, err
	}
	if req.Name == "" {
		return a.configList(r)
	}
	entry, meta, err := a.Entries.Get(r.Context(), r.Caller, req)
	if err == nil && entry == nil {
		r.Meta = &meta
		return nil, errs.Errorf(errs.NotFound, "Config entry not found for %q / %q", req.Kind, req.Name)
	}
	return r.Answer(entry, meta, err)
}

// configDelete handles DELETE /v1/config/:kind/:name.
func (a *API) configDelete(r *httpserver.Request) (any, error) {
	if r.PathValue("entry_name") == "" {
		r.Caller.SkipCheck() // there is nothing to ask about
		return nil, errs.New(errs.NotFound, "Must provide both a kind and name to delete")
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	req, err := entryRead(r)
	if err != nil {
		return nil, err
	}
	before := a.Entries.Store.Read()
	out, err := a.Entries.Delete(r.Context(), r.Caller, req, cas)
	if out.Done {
		r.Warn(out.Warnings)
		a.warnOfChange(r, before, req.Kind, configentry.Service{Name: req.Name, Scope: req.Scope})
	}
	if err != nil || cas != nil {
		return out.Done, err
	}
	return struct{}{}, nil
}

// exportedServices handles GET /v1/exported-services.
func (a *API) exportedServices(r *httpserver.Request) (any, error) {
	list, meta, err := a.Entries.Exported(r.Context(), r.Caller, r.Scope, r.Read)
	if err != nil {
		return r.Answer(nil, meta, err)
	}
	expression, err := filter.Parse(r.Query.Get("filter"), ExportedService{})
	list = slices.DeleteFunc(list, func(s ExportedService) bool { return !expression.Match(s) })
	return r.Answer(list, meta, err)
}
