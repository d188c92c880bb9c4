package dataplane

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

// noPort disables the lifecycle port.
const noPort = -1

// Embedded implements lifecycle.Proxy with the built-in proxy or an Envoy that this process runs. Set its fields before Run,
// and call Close at the end, even without Run.
type Embedded struct {
	Config  *Config          // based on Defaults, without credentials; the DP_ variables override it
	Link    *serverlink.Link // of the task
	Token   *tasktoken.Owner // the caller logs it out
	CA      string           // PEM certificates for gRPC; "" for those in Config
	Hosts   *hostsfile.File  // nil without names
	Relays  *Relays
	Handler http.Handler // serves the other paths of the ready port
	Args    []string     // of Envoy
	Env     *command.Env
	Log     *slog.Logger

	// Registration is that of the proxy. Only its addresses are read, which never change.
	Registration *api.AgentService

	running atomic.Pointer[dataplane] // nil until Run has built it
}

// Run serves until ctx ends. It returns an error if the proxy cannot serve.
func (e *Embedded) Run(ctx context.Context, changed func()) error {
	config := e.Config
	config.Envoy.GracefulPort = noPort
	config.Consul.TLS.caPEM = e.CA
	config.Names.hosts = e.Hosts
	if err := new(flagValues).override(config, e.Env.Getenv); err != nil {
		return err
	}
	if config.Consul.Credentials.Type != "" {
		return errs.New(errs.Invalid, "DP_CREDENTIAL_TYPE: the proxy of a sidecar uses the task's token: remove the variable")
	}

	d := newDataplane(config, e.Env, logging.Named(e.Log, "dataplane"))
	d.registration = e.Registration
	d.hooks = hooks{
		addRoutes:        func(mux *http.ServeMux) { mux.Handle("/", e.Handler) },
		readinessChanged: changed,
		trapped:          func(context.Context) { changed() },
		beforeDisconnect: func(context.Context) {},
	}
	if err := d.openLink(e.Link, e.Token); err != nil {
		return err
	}
	e.running.Store(d)
	return d.runBeside(ctx, e.Relays, e.Args)
}

// Close closes Relays, and Hosts unless Run has taken it. The end of ctx stands for SIGTERM.
func (e *Embedded) Close(ctx context.Context) {
	if e.Hosts != nil && e.running.Load() == nil { // it has the names from before a restart
		closeHosts(ctx, e.Hosts, ctx.Err() != nil, e.Env.Getenv, e.Log)
	}
	e.Relays.Close()
}

// Status reports the proxy as healthy while its ready port is open.
func (e *Embedded) Status(context.Context, *taskmeta.Task) (health, trap string) {
	d := e.running.Load()
	if d == nil {
		return unknownHealth, ""
	}
	if err := d.traps.Err(); err != nil {
		return taskmeta.Unhealthy, err.Error()
	}
	if !d.readyPortOpen.Load() {
		return unknownHealth, ""
	}
	return taskmeta.Healthy, ""
}

// unknownHealth is the status in ECS of a health check without a result.
const unknownHealth = "UNKNOWN"

// MoveCallers implements lifecycle.Proxy.
func (e *Embedded) MoveCallers(ctx context.Context) error {
	d := e.running.Load()
	if d == nil || !d.readyPortOpen.Load() {
		return errors.New("it is not ready")
	}
	return d.proxy.moveCallers(ctx)
}
