package configentry

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Fields about proxies that several kinds share.

// MeshGateway says whether traffic leaves through a gateway.
type MeshGateway struct {
	Mode string `json:",omitempty"` // "", "none", "local" or "remote"
}

// TransparentProxy is how a proxy captures outbound traffic.
type TransparentProxy struct {
	OutboundListenerPort int  `json:",omitempty"`
	DialedDirectly       bool `json:",omitempty"`
}

// Expose configures paths that are reachable without mutual TLS.
type Expose struct {
	Checks bool         `json:",omitempty"`
	Paths  []ExposePath `json:",omitempty"`
}

// ExposePath is an exposed path.
type ExposePath struct {
	ListenerPort    int    `json:",omitempty"`
	Path            string `json:",omitempty"`
	LocalPathPort   int    `json:",omitempty"`
	Protocol        string `json:",omitempty"` // "http" or "http2"
	ParsedFromCheck bool
}

// EnvoyExtension modifies the Envoy resources of a proxy.
type EnvoyExtension struct {
	Name          string
	Required      bool
	Arguments     map[string]any `json:",omitempty"`
	ConsulVersion string         `json:",omitempty"`
	EnvoyVersion  string         `json:",omitempty"`
}

// UpstreamConfig is how calls to an upstream are made.
type UpstreamConfig struct {
	Name                       string              `json:",omitempty"` // of an override
	Partition                  string              `json:",omitempty"`
	Namespace                  string              `json:",omitempty"`
	Peer                       string              `json:",omitempty"`
	EnvoyListenerJSON          string              `json:",omitempty"`
	EnvoyClusterJSON           string              `json:",omitempty"`
	Protocol                   string              `json:",omitempty"`
	ConnectTimeoutMs           int                 `json:",omitempty"`
	Limits                     *UpstreamLimits     `json:",omitempty"`
	PassiveHealthCheck         *PassiveHealthCheck `json:",omitempty"`
	MeshGateway                MeshGateway
	BalanceOutboundConnections string `json:",omitempty"`
}

// UpstreamLimits limit the connections and requests of a proxy to an upstream. nil is Envoy's default.
type UpstreamLimits struct {
	MaxConnections        *int
	MaxPendingRequests    *int
	MaxConcurrentRequests *int
	PassiveHealthCheck    *PassiveHealthCheck `json:",omitempty"`
}

// PassiveHealthCheck configures outlier detection: failing instances are ejected for a while. Durations are nanoseconds
// in JSON, and may be written as text.
type PassiveHealthCheck struct {
	Interval                           time.Duration `json:",omitempty"`
	MaxFailures                        int
	EnforcingConsecutive5xx            *int           `json:",omitempty"` // percent, like MaxEjectionPercent
	EnforcingConsecutiveGatewayFailure *int           `json:",omitempty"`
	Consecutive5xx                     *int           `json:",omitempty"`
	ConsecutiveGatewayFailure          *int           `json:",omitempty"`
	MaxEjectionPercent                 *int           `json:",omitempty"`
	BaseEjectionTime                   *time.Duration `json:",omitempty"`
}

const (
	maxPort  = 65535
	balanced = "exact_balance"

	Permissive = "permissive" // a MutualTLSMode: the service also accepts connections without mutual TLS
)

func checkModes(mode, mutualTLS string, gateway MeshGateway, wrong *problems) {
	wrong.oneOf("Mode", mode, "", "direct", "transparent")
	wrong.oneOf("MutualTLSMode", mutualTLS, "", "strict", Permissive)
	gateway.check("", wrong)
}

func (g MeshGateway) check(at string, wrong *problems) {
	wrong.oneOf(at+"MeshGateway.Mode", g.Mode, "", "none", "local", "remote")
}

func (t TransparentProxy) check(wrong *problems) {
	wrong.inRange("TransparentProxy.OutboundListenerPort", t.OutboundListenerPort, 0, maxPort)
}

func (x Expose) check(wrong *problems) {
	for i, p := range x.Paths {
		at := fmt.Sprintf("Expose.Paths[%d].", i)
		if !strings.HasPrefix(p.Path, "/") {
			wrong.add("%sPath must begin with a slash", at)
		}
		wrong.inRange(at+"ListenerPort", p.ListenerPort, 0, maxPort)
		wrong.inRange(at+"LocalPathPort", p.LocalPathPort, 0, maxPort)
		wrong.oneOf(at+"Protocol", p.Protocol, "", "http", "http2")
	}
}

func checkExtensions(all []EnvoyExtension, wrong *problems) {
	for i, x := range all {
		name, builtin := strings.CutPrefix(x.Name, "builtin/")
		switch {
		case !builtin || name == "":
			wrong.add("invalid EnvoyExtensions[%d]: name must be a builtin extension, not %q", i, x.Name)
		case x.Required:
			// Extensions are not supported yet. Optional extensions are skipped.
			wrong.add("invalid EnvoyExtensions[%d]: %q cannot be required: it is not supported yet", i, x.Name)
		}
	}
}

func (u *UpstreamConfig) check(at string, wrong *problems) {
	wrong.inRange(at+"ConnectTimeoutMs", u.ConnectTimeoutMs, 0, math.MaxInt32)
	wrong.oneOf(at+"BalanceOutboundConnections", u.BalanceOutboundConnections, "", balanced)
	u.MeshGateway.check(at, wrong)
	u.PassiveHealthCheck.check(at, wrong)
	u.Limits.check(at+"Limits.", wrong)
}

func (l *UpstreamLimits) check(at string, wrong *problems) {
	if l == nil {
		return
	}
	wrong.optionalInRange(at+"MaxConnections", l.MaxConnections, 0, math.MaxInt32)
	wrong.optionalInRange(at+"MaxPendingRequests", l.MaxPendingRequests, 0, math.MaxInt32)
	wrong.optionalInRange(at+"MaxConcurrentRequests", l.MaxConcurrentRequests, 0, math.MaxInt32)
	l.PassiveHealthCheck.check(at, wrong)
}

func (c *PassiveHealthCheck) check(at string, wrong *problems) {
	if c == nil {
		return
	}
	at += "PassiveHealthCheck."
	if c.Interval < 0 {
		wrong.add("%sInterval cannot be negative", at)
	}
	if c.BaseEjectionTime != nil && *c.BaseEjectionTime < 0 {
		wrong.add("%sBaseEjectionTime cannot be negative", at)
	}
	wrong.inRange(at+"MaxFailures", c.MaxFailures, 0, math.MaxInt32)
	wrong.optionalInRange(at+"EnforcingConsecutive5xx", c.EnforcingConsecutive5xx, 0, 100)
	wrong.optionalInRange(at+"EnforcingConsecutiveGatewayFailure", c.EnforcingConsecutiveGatewayFailure, 0, 100)
	wrong.optionalInRange(at+"Consecutive5xx", c.Consecutive5xx, 0, math.MaxInt32)
	wrong.optionalInRange(at+"ConsecutiveGatewayFailure", c.ConsecutiveGatewayFailure, 0, math.MaxInt32)
	wrong.optionalInRange(at+"MaxEjectionPercent", c.MaxEjectionPercent, 0, 100)
}
