package operatorapi

import (
	"io"
	"net/http"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/recovery"
)

func (a *API) snapshotRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/snapshot", httpserver.OnServer, "acl:write", "snapshot.save", a.snapshotSave, httpserver.LongBody|httpserver.NoNamespace),
		httpserver.Put("/v1/snapshot", httpserver.OnLeader, "acl:write", "snapshot.restore", a.snapshotRestore, httpserver.LongBody|httpserver.NoNamespace),
		httpserver.Put("/v1/snapshot/plan", httpserver.OnLeader, "acl:write", "snapshot.plan", a.snapshotPlan,
			httpserver.LongBody|httpserver.NoNamespace|httpserver.NoWait),
		httpserver.Get(recovery.BackupPath, httpserver.OnLeader, "operator:read", "operator.backup.read", a.backupRead),
	}
}

// snapshotSave handles GET /v1/snapshot. After an error the connection is closed, so that clients do not accept a
// truncated archive.
func (a *API) snapshotSave(r *httpserver.Request) (any, error) {
	saved, meta, err := a.Snapshots.Save(r.Context(), r.Caller, r.Read)
	if err != nil {
		return nil, err
	}
	r.Meta = &meta
	return httpserver.Stream(func(w http.ResponseWriter) {
		defer saved.Close()
		w.Header().Set("Content-Type", "application/x-gzip")
		out := httpserver.TimedWriter(w)
		if err := saved.Write(out); err != nil {
			if r.Context().Err() == nil {
				r.API.Log.Error("a snapshot download was interrupted", "from", r.RemoteAddr, "error", err)
			}
			panic(http.ErrAbortHandler)
		}
	}), nil
}

// snapshotRestore handles PUT /v1/snapshot. Consul's response is empty, so the report needs a header.
func (a *API) snapshotRestore(r *httpserver.Request) (any, error) {
	report, err := a.Snapshots.Restore(r.Context(), r.Caller, archiveOf(r))
	if report == nil {
		return nil, err
	}
	for _, access := range report.Admitted {
		if access != notCompared { // every cluster of the module control-plane starts that way
			r.API.Log.Warn("the restored snapshot may give access again", "access", access)
		}
	}
	if err != nil {
		return nil, err
	}
	if r.Header.Get("Prefer") == recovery.PreferReport {
		return report, nil
	}
	return httpserver.Empty{}, nil
}

// snapshotPlan handles PUT /v1/snapshot/plan.
func (a *API) snapshotPlan(r *httpserver.Request) (any, error) {
	return a.Snapshots.Plan(r.Context(), r.Caller, archiveOf(r))
}

func archiveOf(r *httpserver.Request) io.Reader {
	if r.Body == nil {
		return http.NoBody
	}
	return r.Body
}
