// Package dataplane is the proxy of a task. It runs the built-in proxy or Envoy with a configuration from the servers, for consul-ecs
// sidecar (Embedded) and consul-ecs dataplane (Command). Container and AgentEnvoy stand for a proxy in another container.
package dataplane

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"google.golang.org/grpc"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/task/embeddedmetrics"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

// engine is the proxy: built-in or Envoy.
type engine interface {
	// run serves until ctx ends, and calls ready once the proxy accepts connections. It returns an error if the proxy
	// fails.
	run(ctx context.Context, ready func()) error
	// check returns an error if the proxy was ready and is not any more.
	check(ctx context.Context) error
	// moveCallers makes callers with open connections connect again, without failing a call.
	moveCallers(ctx context.Context) error
	// drain stops accepting connections of the mesh.
	drain(ctx context.Context) error
}

// dataplane is a running dataplane with a proxy.
type dataplane struct {
	config    *Config
	getenv    func(string) string
	log       *slog.Logger
	hooks     hooks
	servers   *serverlink.GRPC
	token     *tasktoken.Owner
	metrics   *embeddedmetrics.Writer
	requests  *requeststats.Recorder
	proxy     engine
	traps     *TrapDetector // reads the log of Envoy
	recursors []string      // host:port of the name servers for names that are not Consul's
	ready     chan struct{} // closed once the proxy serves

	registration *api.AgentService // see Embedded.Registration; nil in a container of its own

	closeReadyPort func() // set by serveReadiness
	readyPortOpen  atomic.Bool

	// resign is awsiam.Resign, except in tests.
	resign func(context.Context, logging.Secret) (logging.Secret, error)
}

// hooks connect a dataplane to the command that runs it. None is nil.
type hooks struct {
	addRoutes        func(*http.ServeMux)  // to the ready port
	readinessChanged func()                // the ready port has opened or closed
	trapped          func(context.Context) // Envoy's Wasm filter has failed
	beforeDisconnect func(context.Context) // the proxy has stopped, and the link is still open
}

// newDataplane returns a dataplane without its hooks and its link.
func newDataplane(config *Config, env *command.Env, log *slog.Logger) *dataplane {
	for _, name := range config.unusedFlags() {
		log.Warn("ignoring unsupported flag", "flag", name)
	}
	return &dataplane{
		config:   config,
		getenv:   env.Getenv,
		log:      log,
		metrics:  &embeddedmetrics.Writer{Out: env.Out, Log: log},
		requests: &requeststats.Recorder{},
		traps:    NewTrapDetector(env.Err),
		ready:    make(chan struct{}),
		resign:   awsiam.Resign,
	}
}

// parameters reads the proxy's registration from a server. The registration may arrive there later than this request.
func (d *dataplane) parameters(ctx context.Context, options ...grpc.CallOption) (*pbdataplane.GetEnvoyBootstrapParamsResponse, error) {
	p := d.config.Proxy
	params := &pbdataplane.GetEnvoyBootstrapParamsRequest{
		NodeSpec: &pbdataplane.GetEnvoyBootstrapParamsRequest_NodeName{NodeName: p.NodeName},
		ProxyId:  p.ID, Partition: p.Partition, Namespace: p.Namespace,
	}
	//nolint:staticcheck // older servers of Consul know only this field
	params.ServiceId = p.ID
	if p.NodeID != "" {
		params.NodeSpec = &pbdataplane.GetEnvoyBootstrapParamsRequest_NodeId{NodeId: p.NodeID}
	}
	response := &pbdataplane.GetEnvoyBootstrapParamsResponse{}
	send := func(ctx context.Context, session *serverlink.Session, token logging.Secret) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		err := session.Call(ctx, serverlink.Call{Method: bootstrapMethod, Token: token, Request: params, Options: options}, response)
		return err == nil, err
	}
	return response, d.servers.Repeat(ctx, "proxy bootstrap parameters", send)
}
