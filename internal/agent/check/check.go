package check

import (
	"context"
	"crypto/tls"
	"log/slog"
	"os/exec"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
)

// Defaults of Definition and Options.
const (
	DefaultOutputMax   = 4096 // bytes
	DefaultMinInterval = time.Second
	probeTimeout       = 10 * time.Second
	scriptTimeout      = 30 * time.Second
)

// Errors of New that do not depend on the definition alone.
var (
	ErrScripts = errs.New(errs.Invalid, "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true")
	// ErrNotImplemented is the error for an os_service check on a system without a service manager. Callers add their
	// own text.
	ErrNotImplemented = errs.New(errs.Internal, "not implemented")
)

// Status is the result of a check: passing, warning or critical, with its output in valid UTF-8.
type Status struct{ Status, Output string }

// Notify is called when the status or the output of a check has changed. The first call compares with the status in the
// definition and empty output. Calls for one check are sequential. For a TTL check they also come from within Set and
// Restore, and must not call the check. A call may still run when the context of Run ends.
type Notify func(Status)

// AliasCheck is a check that an alias check follows.
type AliasCheck struct{ Name, Status, Output string }

// AliasSource returns the checks behind an alias check, and a channel closed after a possible change. It may block on a
// request to a server. After an error the alias check is critical until the next attempt.
type AliasSource func(ctx context.Context) (checks []AliasCheck, changed <-chan struct{}, err error)

// Options has the agent's settings for a check. Notify and Log are required, and Alias for an alias check.
type Options struct {
	Notify      Notify
	Log         *slog.Logger
	Alias       AliasSource
	TLS         func() *tls.Config // base configuration of a connection; nil uses the system's CA certificates
	Restored    bool               // the status in the definition is from before a restart
	Scripts     bool               // allow script and docker checks
	OutputMax   int                // in bytes; 0 is DefaultOutputMax
	MinInterval time.Duration      // 0 is DefaultMinInterval
	Now         func() time.Time   // nil is time.Now
}

// Runner runs a check. Run may be called once.
type Runner interface {
	// Run runs the check until ctx ends. For a TTL check it returns immediately, and the check runs until ctx ends.
	Run(ctx context.Context)
}

// New returns the runner for a valid definition. For a TTL check it is a *TTL. The error is ErrScripts,
// ErrNotImplemented or errs.Invalid.
func New(d Definition, o Options) (Runner, error) {
	if err := d.Validate(); err != nil {
		return nil, err
	}
	if d.RunsCommand() && !o.Scripts {
		return nil, ErrScripts
	}
	o.setDefaults(&d)
	r := newReport(&d, &o)
	switch d.Type() {
	case typeTTL:
		return &TTL{report: r, ttl: d.TTL, now: o.Now}, nil
	case typeAlias:
		return newAlias(r, o.Alias)
	}
	p, err := newProbe(&d, &o)
	if err != nil {
		return nil, err
	}
	return newScheduled(&d, &o, r, p), nil
}

func (o *Options) setDefaults(d *Definition) {
	if o.OutputMax <= 0 {
		o.OutputMax = DefaultOutputMax
	}
	if d.OutputMaxSize > 0 {
		o.OutputMax = min(o.OutputMax, d.OutputMaxSize)
	}
	if o.MinInterval <= 0 {
		o.MinInterval = DefaultMinInterval
	}
	if o.Now == nil {
		o.Now = time.Now
	}
}

// probe performs one run of a check. The run ends before ctx or shortly after.
type probe interface {
	probe(ctx context.Context) Status
}

func newProbe(d *Definition, o *Options) (probe, error) {
	switch d.Type() {
	case typeHTTP:
		return newHTTPProbe(d, o)
	case typeTCP:
		return newTCPProbe(d, o), nil
	case typeUDP:
		return &udpProbe{addr: d.UDP}, nil
	case typeGRPC:
		return newGRPCProbe(d, o), nil
	case typeH2Ping:
		return newH2PingProbe(d, o), nil
	case typeDocker:
		return newDockerProbe(d, o)
	case typeOSService:
		if _, err := exec.LookPath(serviceManager); err != nil {
			return nil, ErrNotImplemented
		}
		return &osServiceProbe{name: d.OSService}, nil
	}
	return &scriptProbe{args: d.Args, max: o.OutputMax}, nil
}

// failure returns the critical status for an error.
func failure(err error) Status { return Status{Critical, err.Error()} }
