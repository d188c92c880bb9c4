package mesh

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/proxyconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// proxyFlags has the flags of consul connect proxy.
type proxyFlags struct {
	apiconn.Base
	proxyRef
	service, serviceAddr string
	listen               string
	upstreams            command.ListFlag
	registers            bool
	registerID           string
	logLevel, pprofAddr  string
	logJSON              bool
}

func (f *proxyFlags) register(fs *flag.FlagSet) {
	f.Scoped(fs)
	f.proxyRef.flags(fs)
	fs.StringVar(&f.service, "service", "", "`name` of the service that the proxy represents, if the proxy is not registered")
	fs.StringVar(&f.serviceAddr, "service-addr", "", "`address:port` of the local service; needs -listen")
	fs.StringVar(&f.listen, "listen", "", "`address:port` on which to accept mesh connections; needs -service-addr")
	fs.Var(&f.upstreams, "upstream", "upstream service and its local listen address, as `name:[ip:]port`; can be repeated")
	fs.BoolVar(&f.registers, "register", false, "register the proxy with the agent while it runs; needs -listen")
	fs.StringVar(&f.registerID, "register-id", "", "`suffix` to append to the service ID <service>-proxy, for -register")
	fs.StringVar(&f.logLevel, "log-level", "INFO", "log `level`: TRACE, DEBUG, INFO, WARN or ERROR")
	fs.BoolVar(&f.logJSON, "log-json", false, "log in JSON format")
	fs.StringVar(&f.pprofAddr, "pprof-addr", "", "`address:port` on which to serve pprof profiles, without access control")
}

func connectProxy() *command.Command {
	f := &proxyFlags{}
	return &command.Command{
		Name: "proxy", Short: "Run the built-in proxy of the mesh",
		Long: "The proxy is configured by its registration with the agent, or by -service and the related flags. " +
			"After an interrupt, open connections can finish for up to " + builtinproxy.DefaultDrain.String() + ".",
		Flags: f.register,
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if err := command.NoArguments(args); err != nil {
				return err
			}
			f.orEnv(env)
			client, err := f.Open(env)
			if err != nil {
				return err
			}
			log, _, _, err := logging.New(logging.Config{Level: f.logLevel, JSON: f.logJSON}, env.Out)
			if err != nil {
				return err
			}
			fmt.Fprintln(env.Out, "==> Consul Connect proxy starting...")
			settings, err := f.settings(ctx, env, client)
			if err != nil {
				return command.Errorf("==> Error preparing configuration: %w", err)
			}
			fmt.Fprint(env.Out, "\n==> Log data will now stream in as it occurs:\n\n")
			ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
			defer stop()
			context.AfterFunc(ctx, stop) // a second signal ends the process immediately
			if err := f.run(ctx, env, client, settings, log); err != nil {
				return command.Errorf("==> Error running the proxy: %w", err)
			}
			fmt.Fprintln(env.Out, "==> Consul Connect proxy shutdown")
			return nil
		},
	}
}

// settings returns the configuration of the proxy from the flags or the registration, and prints the source.
func (f *proxyFlags) settings(ctx context.Context, env *command.Env, client *api.Client) (builtinproxy.Settings, error) {
	if f.sidecarFor == "" && f.proxyID == "" {
		if f.service == "" {
			return builtinproxy.Settings{}, errors.New("-service or -proxy-id must be specified so that proxy can configure itself.")
		}
		return f.fromFlags(env)
	}
	q := f.Read(ctx)
	printSetting(env, "Configuration mode", "Agent API")
	if f.proxyID == "" {
		printSetting(env, "Sidecar for ID", f.sidecarFor)
		var err error
		if f.proxyID, err = findSidecar(client, f.sidecarFor, q); err != nil {
			return builtinproxy.Settings{}, err
		}
	}
	printSetting(env, "Proxy ID", f.proxyID)
	s, _, err := client.Agent().Service(f.proxyID, q)
	if err != nil {
		return builtinproxy.Settings{}, fmt.Errorf("failed fetch proxy config from local agent: %w", err)
	}
	return builtinproxy.FromRegistration(s)
}

// printSetting prints one setting of the proxy.
func printSetting(env *command.Env, name, value string) {
	command.Fprintf(env.Out, "%22s: %s\n", name, value)
}

// fromFlags returns the configuration in the flags.
func (f *proxyFlags) fromFlags(env *command.Env) (builtinproxy.Settings, error) {
	scope, err := tenancy.Parse(
		cmp.Or(f.Partition, env.Getenv(api.HTTPPartitionEnvName)), cmp.Or(f.Namespace, env.Getenv(api.HTTPNamespaceEnvName)))
	if err != nil {
		return builtinproxy.Settings{}, err
	}
	s := builtinproxy.Settings{Service: f.service, Scope: scope}
	printSetting(env, "Configuration mode", "Flags")
	printSetting(env, "Service", f.service)
	switch {
	case (f.listen == "") != (f.serviceAddr == ""):
		return s, errors.New("-listen and -service-addr must be set together")
	case f.listen != "":
		s.Public = builtinproxy.NewPublic(builtinproxy.Address{Network: "tcp", Addr: f.listen}, builtinproxy.Address{Network: "tcp", Addr: f.serviceAddr})
		printSetting(env, "Public listener", f.listen+" => "+f.serviceAddr)
	case f.registers:
		return s, errors.New("-register needs -listen")
	}
	for _, text := range f.upstreams {
		u, err := proxyconn.ParseUpstream(text, scope)
		if err != nil {
			return s, err
		}
		s.Upstreams = append(s.Upstreams, u)
		printSetting(env, "Upstream", u.Service+" => "+u.Bind.Addr)
	}
	if s.Public == nil && len(s.Upstreams) == 0 {
		return s, errors.New("-service needs -listen or at least one -upstream")
	}
	return s, nil
}

// run runs the proxy until ctx ends. With -register it keeps the proxy registered.
func (f *proxyFlags) run(ctx context.Context, env *command.Env, client *api.Client, settings builtinproxy.Settings, log *slog.Logger) error {
	var beside sync.WaitGroup
	defer beside.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if f.pprofAddr != "" {
		l, err := net.Listen("tcp", f.pprofAddr)
		if err != nil {
			return err
		}
		beside.Go(func() { serveProfiles(ctx, l) })
	}
	send := func(ctx context.Context, call apiconn.Call) (io.ReadCloser, error) { return f.Stream(ctx, env, call) }
	cfg := proxyconn.Conn{Send: send, ProxyID: f.proxyID, Settings: settings}.Config()
	cfg.Log = logging.Named(log, "proxy")
	if f.registers && f.proxyID == "" {
		cfg.Listening = func(what, address string) {
			if what == builtinproxy.PublicListener {
				r := builtinproxy.Registration{Client: client, Service: f.service, Suffix: f.registerID, Listen: address, Log: cfg.Log}
				beside.Go(func() { r.Run(ctx) })
			}
		}
	}
	return builtinproxy.New(cfg).Run(ctx)
}

// serveProfiles serves pprof profiles until ctx ends.
func serveProfiles(ctx context.Context, l net.Listener) {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	s := &http.Server{Handler: mux, ReadHeaderTimeout: time.Second}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	_ = s.Serve(l)
}
