package ecsconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/serverchoice"
)

// ExecHosts is the prefix of hosts for a command that prints the servers' addresses.
const ExecHosts = serverchoice.ExecPrefix

// Default ports of the servers, and of the proxy's readiness probes.
const (
	defaultHTTPSPort = 8501
	defaultGRPCPort  = 8503
	defaultReadyPort = 22000
)

// Servers configures the servers of a task without a client agent.
type Servers struct {
	Hosts           string // an IP address, a DNS name, or exec= and a command
	SkipServerWatch bool
	Defaults, HTTP  ServerTLS
	GRPC            ServerTLS
}

// CheckHosts returns an error for hosts that can never be resolved.
func CheckHosts(hosts string) error {
	const want = "one DNS name or IP address, or exec= and a command that prints addresses"
	if command, ok := strings.CutPrefix(hosts, ExecHosts); ok {
		if strings.TrimSpace(command) == "" {
			return errors.New("exec= has no command")
		}
		return nil
	}
	if _, err := netip.ParseAddr(strings.Trim(hosts, "[]")); err == nil {
		return nil
	}
	if strings.Contains(hosts, "://") {
		return fmt.Errorf("%q is a URL: it has to be %s; TLS and ports have their own settings", hosts, want)
	}
	if _, _, err := net.SplitHostPort(hosts); err == nil {
		return fmt.Errorf("%q has a port: it has to be %s; ports have their own settings", hosts, want)
	}
	if strings.ContainsAny(hosts, ":/,;=$<>{}[]\"' \t\r\n") {
		return fmt.Errorf("%q is not %s", hosts, want)
	}
	return nil
}

// ServerTLS configures the port and TLS for one protocol of the servers.
type ServerTLS struct {
	Port          int
	HTTPS         *bool
	CACertFile    string
	TLS           *bool
	TLSServerName string
}

// Resilience configures how clients of the service handle failing instances.
type Resilience struct {
	Enabled          bool
	OutlierDetection OutlierDetection
}

// OutlierDetection configures when clients eject an instance. nil is the default.
type OutlierDetection struct {
	Interval                           *time.Duration
	MaxFailures                        *uint32
	EnforcingConsecutive5xx            *uint32
	Consecutive5xx                     *uint32
	EnforcingConsecutiveGatewayFailure *uint32
	ConsecutiveGatewayFailure          *uint32
	MaxEjectionPercent                 *uint32
}

// TransparentProxy configures the redirection of the task's traffic to its proxy.
type TransparentProxy struct {
	Enabled *bool // nil is true

	// Traffic that is not redirected.
	ExcludeInboundPorts, ExcludeOutboundPorts []int
	ExcludeOutboundCIDRs, ExcludeUIDs         []string

	ConsulDNS struct{ Enabled bool } // DNS queries of the application are redirected to the proxy
}

// Off reports whether the transparent proxy is disabled. As in the published consul-ecs, it is enabled by default.
func (t *TransparentProxy) Off() bool { return t != nil && t.Enabled != nil && !*t.Enabled }

// Transparent reports whether the task's traffic is redirected. This is supported only without a client agent, and not
// for gateways.
func (c *Config) Transparent() bool {
	return c.Dataplane && c.Gateway == nil && !c.TransparentProxy.Off()
}

// agentGateway is the only kind of gateway that a task with a client agent supports.
const agentGateway = "mesh-gateway"

// withoutAgent reports whether the task has no client agent. consulServers is allowed in both kinds of tasks, so the
// result depends on settings specific to tasks without an agent.
func (c *Config) withoutAgent() bool {
	return c.ConsulServers != nil && c.ConsulHTTPAddr == "" && c.ConsulCACertFile == "" && len(c.Service.Checks) == 0 && len(c.ConsulLogin.ExtraLoginFlags) == 0 &&
		(c.TransparentProxy != nil || c.Controller != nil || c.Gateway != nil && c.Gateway.Kind != agentGateway)
}

// setServerDefaults sets the defaults for the servers, and the address of their HTTP API.
func (c *Config) setServerDefaults() {
	s := c.ConsulServers
	secure := s.HTTP.HTTPS
	if !c.Dataplane {
		secure = cmp.Or(secure, s.HTTP.TLS, s.Defaults.TLS)
	}
	scheme := "https"
	if secure != nil && !*secure {
		scheme = "http"
	}
	s.HTTP.Port, s.GRPC.Port = cmp.Or(s.HTTP.Port, defaultHTTPSPort), cmp.Or(s.GRPC.Port, defaultGRPCPort)
	s.HTTP.fill(s.Defaults)
	s.GRPC.fill(s.Defaults)
	host := strings.Trim(s.Hosts, "[]") // URLs have brackets around an IPv6 address
	if c.Dataplane && !strings.HasPrefix(s.Hosts, ExecHosts) {
		s.Hosts = host // it is resolved as a name
	}
	if strings.HasPrefix(host, ExecHosts) {
		host = "servers" // a placeholder: the command runs for each connection
	}
	c.ConsulHTTPAddr = cmp.Or(c.ConsulHTTPAddr, scheme+"://"+net.JoinHostPort(host, strconv.Itoa(s.HTTP.Port)))
	c.ConsulCACertFile = cmp.Or(c.ConsulCACertFile, s.HTTP.CACertFile)
}

// fill copies missing settings from those for both protocols.
func (t *ServerTLS) fill(both ServerTLS) {
	t.CACertFile, t.TLSServerName = cmp.Or(t.CACertFile, both.CACertFile), cmp.Or(t.TLSServerName, both.TLSServerName)
	if t.TLS == nil {
		t.TLS = both.TLS
	}
}

// Secure reports whether the protocol uses TLS, which is the default.
func (t ServerTLS) Secure() bool { return t.TLS == nil || *t.TLS }

// ReadyPort returns the port for readiness probes of the proxy, in a task without a client agent.
func (c *Config) ReadyPort() int {
	if c.Gateway != nil {
		return cmp.Or(c.Gateway.HealthCheckPort, defaultReadyPort)
	}
	return cmp.Or(c.Proxy.HealthCheckPort, defaultReadyPort)
}

// Scope returns the partition and the namespace of the task's service. Both may be empty.
func (c *Config) Scope() (partition, namespace string) {
	if c.Gateway != nil {
		return c.Gateway.Partition, c.Gateway.Namespace
	}
	return c.Service.Partition, c.Service.Namespace
}
