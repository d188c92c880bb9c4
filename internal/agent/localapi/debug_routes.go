package localapi

import (
	"cmp"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
)

// Profiles of the process, in the format of go tool pprof.
func (a *API) debugRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/debug/pprof/{profile}", httpserver.Local, "operator:read", "debug.profile", a.debugProfile, httpserver.NoPartition),
	}
}

// longestProfile is how long a profile may be taken.
const longestProfile = 10 * time.Minute

var errDebugOff = errs.New(errs.NotFound, "profiling is disabled: an agent without ACLs needs enable_debug = true")

// debugProfile handles GET /debug/pprof/:profile. Without ACLs, the agent needs enable_debug.
func (a *API) debugProfile(r *httpserver.Request) (any, error) {
	if err := cmp.Or(r.Caller.Require(r.Scope, acl.OperatorRead, ""), r.Caller.RequireSecrets()); err != nil {
		return nil, err
	}
	if enabled, _ := r.API.Resolver.ACLs(); !enabled && !a.Debug {
		return nil, errDebugOff
	}
	if r.PathValue("profile") == "cmdline" { // arguments may hold a token, or the gossip key
		return nil, errs.New(errs.NotFound, "the cmdline profile is disabled because arguments may contain secrets")
	}
	return httpserver.Stream(func(w http.ResponseWriter) {
		ctx, stop := a.whileAllowed(r, acl.OperatorRead)
		defer stop()
		req := r.WithContext(ctx)
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(longestProfile)) // not every connection supports deadlines
		switch name := r.PathValue("profile"); name {
		case "profile":
			pprof.Profile(w, req)
		case "trace":
			pprof.Trace(w, req)
		case "symbol":
			pprof.Symbol(w, req)
		default:
			pprof.Handler(name).ServeHTTP(w, req)
		}
	}), nil
}
