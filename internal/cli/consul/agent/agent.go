package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/memlimit"
	release "github.com/lictor/lictor/internal/lib/version"
)

// runDaemon is the type of agent.Run, which tests replace.
type runDaemon func(context.Context, config.Config, agent.Options) error

// agent is consul agent: it reads the configuration, prints the banner and runs the agent until it leaves or is
// stopped.
func agentCommand(run runDaemon) *command.Command {
	var from config.Sources
	return &command.Command{
		Name: "agent", Short: "Run an agent",
		Flags: from.Flags, FlagError: "==> error parsing flags: ",
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) > 0 {
				return command.Errorf("==> unexpected arguments: %s", strings.Join(args, " "))
			}
			return runAgent(ctx, env, from, run)
		},
	}
}

func runAgent(ctx context.Context, env *command.Env, from config.Sources, run runDaemon) error {
	cfg, warnings, err := config.Load(from)
	if err == nil {
		cfg.NodeID, err = agent.NodeID(cfg.DataDir, cfg.NodeID)
	}
	if err != nil {
		return command.Errorf("==> %w", err)
	}
	base, level, closer, err := logging.New(cfg.Log, env.RawOut())
	if err != nil {
		return command.Errorf("==> %w", err)
	}
	stdlog.SetFlags(0) // for libraries that use the standard logger
	stdlog.SetOutput(slog.NewLogLogger(base.Handler(), slog.LevelDebug).Writer())
	removePid, err := writePid(cfg.PidFile)
	if err != nil {
		return command.Errorf("==> pid_file: %w", errors.Join(err, closer.Close()))
	}
	printBanner(env.RawOut(), cfg)
	log := logging.Named(base, "agent")
	if env.Getenv("CONSUL_LOCAL_CONFIG") != "" {
		warnings = append(warnings, "CONSUL_LOCAL_CONFIG is ignored: only the container image's entrypoint reads it; use -config-file or -hcl")
	}
	for _, w := range warnings {
		log.Warn(w)
	}

	signals := make(chan os.Signal, 4)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1)
	defer signal.Stop(signals)
	if cfg.Server {
		tuneServer(ctx, env, log)
	}
	code := runLogged(ctx, run, log, cfg, agent.Options{
		Log: base, SetLevel: level.Set, Signals: signals, Reload: func() (config.Config, error) { return reloadConfig(from, log) },
		Files: from.Files,
	})
	if err := errors.Join(removePid(), closer.Close()); err != nil {
		return command.Errorf("==> %w", err)
	}
	if code != 0 {
		return command.ExitCode(code)
	}
	return nil
}

// tuneServer sets GOGC, applies the memory limit of an ECS task, and logs the limit. Other processes share their
// task with an application and stay far below its limit.
func tuneServer(ctx context.Context, env *command.Env, log *slog.Logger) {
	memlimit.SetGCPercent(memlimit.ServerGCPercent)
	if err := memlimit.SetFromTask(ctx, env.Getenv); err != nil {
		log.Warn("cannot derive GOMEMLIMIT from the ECS task's memory limit: set GOMEMLIMIT in the environment", slog.Any(logging.Err, err))
	}
	if limit, ok := memlimit.Current(); ok {
		log.Info("set the Go memory limit", slog.Int64("gomemlimit_mib", limit>>20))
	}
}

// runLogged runs the agent and returns the exit code of the process.
func runLogged(ctx context.Context, run runDaemon, log *slog.Logger, cfg config.Config, opts agent.Options) (code int) {
	var ready atomic.Bool
	opts.Ready = func() { ready.Store(true) }
	err := run(ctx, cfg, opts)
	if err != nil {
		code = command.ExitFailure
	}
	if err != nil && !errors.Is(err, agent.ErrStopped) {
		message := "Error starting agent"
		if ready.Load() {
			message = "Error running agent"
		}
		log.Error(message, slog.Any(logging.Err, err))
	}
	log.Info("Exit code", "code", code)
	return code
}

// reloadConfig reads the configuration again from the same sources.
func reloadConfig(from config.Sources, log *slog.Logger) (config.Config, error) {
	cfg, warnings, err := config.Load(from)
	for _, w := range warnings {
		log.Warn(w)
	}
	return cfg, err
}

// writePid writes the process ID to path, unless path is empty, and returns a function that removes the file.
func writePid(path string) (remove func() error, err error) {
	if path == "" {
		return func() error { return nil }, nil
	}
	err = os.WriteFile(path, fmt.Appendf(nil, "%d", os.Getpid()), 0o644)
	return func() error { return os.Remove(path) }, err
}

// openPorts lists the ports of the API. It omits Unix sockets, and gRPC with TLS if there is no certificate.
func openPorts(c config.Config) string {
	grpcTLS := c.Ports.GRPCTLS
	if own := c.TLS.GRPC; own.CertFile == "" && !(own.UseAutoCert && c.AutoEncrypt.TLS) {
		grpcTLS = -1
	}
	var open []string
	for _, l := range []struct {
		name  string
		port  int
		addrs []string
	}{
		{"HTTP", c.Ports.HTTP, c.Addresses.HTTP}, {"HTTPS", c.Ports.HTTPS, c.Addresses.HTTPS},
		{"gRPC", c.Ports.GRPC, c.Addresses.GRPC}, {"gRPC-TLS", grpcTLS, c.Addresses.GRPCTLS}, {"DNS", c.Ports.DNS, c.Addresses.DNS},
	} {
		onPort := func(addr string) bool { return !strings.HasPrefix(addr, "unix://") }
		if l.port > 0 && (len(l.addrs) == 0 || slices.ContainsFunc(l.addrs, onPort)) {
			open = append(open, fmt.Sprintf("%s: %d", l.name, l.port))
		}
	}
	return strings.Join(open, ", ")
}

// printBanner prints the main settings of the agent. The labels are right-aligned.
func printBanner(w io.Writer, c config.Config) {
	line := func(label, format string, args ...any) {
		command.Fprintf(w, "%22s: %s\n", label, fmt.Sprintf(format, args...))
	}
	segment := ""
	if c.Server {
		segment = "<all>"
	}
	fmt.Fprintln(w, "==> Starting Consul agent...")
	line("Version", "'%s'", release.Consul)
	line("Build Date", "'%s'", release.BuildDate)
	line("Node ID", "'%s'", c.NodeID)
	line("Node name", "'%s'", c.NodeName)
	line("Datacenter", "'%s' (Segment: '%s')", c.Datacenter, segment)
	line("Server", "%t (Bootstrap: %t)", c.Server, c.Bootstrap)
	line("Client Addr", "%v (%s)", c.ClientAddrs, openPorts(c))
	line("Cluster Addr", "%s (LAN: %d)", c.AdvertiseAddr, c.Ports.SerfLAN)
	line("Gossip Encryption", "%t", c.Encrypt != "" || !c.DisableKeyring && gossip.HasStoredKeyring(c.DataDir))
	line("Auto-Encrypt-TLS", "%t", c.AutoEncrypt.TLS || c.AutoEncrypt.AllowTLS)
	line("ACL Enabled", "%t", c.ACL.Enabled)
	if c.Server {
		line("Reporting Enabled", "false")
	}
	line("ACL Default Policy", "%s", c.ACL.DefaultPolicy)
	https, grpc, rpc := c.TLS.HTTPS, c.TLS.GRPC, c.TLS.InternalRPC
	line("HTTPS TLS", "Verify Incoming: %t, Verify Outgoing: %t, Min Version: %s", https.VerifyIncoming, https.VerifyOutgoing, https.MinVersion)
	line("gRPC TLS", "Verify Incoming: %t, Min Version: %s", grpc.VerifyIncoming, grpc.MinVersion)
	line("Internal RPC TLS", "Verify Incoming: %t, Verify Outgoing: %t (Verify Hostname: %t), Min Version: %s",
		rpc.VerifyIncoming, rpc.VerifyOutgoing, rpc.VerifyServerHostname, rpc.MinVersion)
	fmt.Fprint(w, "\n==> Log data will now stream in as it occurs:\n\n")
}
