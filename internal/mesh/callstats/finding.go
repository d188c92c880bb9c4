package callstats

import "github.com/lictor/lictor/internal/model/configentry"

// Cause is the reason why calls fail. Servers ignore causes that they do not know.
type Cause string

// Causes that the proxy of the called service reports.
const (
	AppRefused  Cause = "not-listening" // no connection to the application
	AppClosed   Cause = "no-response"   // the application closed the connection without a response
	AppProtocol Cause = "protocol"      // its response is not HTTP
	AppErrors   Cause = "app-errors"    // its response has the status 5xx
	Denied      Cause = "denied"        // by intentions
	BadJWT      Cause = "jwt"
	RateLimit   Cause = "rate-limit"
	Overload    Cause = "limit" // of connections or requests; the caller's proxy reports it too
)

// Causes that the proxy of the caller reports.
const (
	NoInstance  Cause = "no-instance"
	Unreachable Cause = "unreachable" // no connection to the other proxy
	Handshake   Cause = "tls"
	Timeout     Cause = "timeout"
	Errors      Cause = "errors" // any failure, including those with another cause
)

// Causes that the servers derive from the catalog and the config entries.
const (
	NoService  Cause = "no-service"
	NoSidecar  Cause = "no-sidecar"
	NeedsEnvoy Cause = "needs-envoy"
)

// Finding is a problem with the calls to a service. The overview, the doctor and explain all show these.
type Finding struct {
	Cause     Cause               // why calls fail
	Service   configentry.Service // the called service
	Source    configentry.Service `json:",omitzero"`  // the caller; zero if all callers are affected
	Entry     configentry.Kind    `json:",omitempty"` // the config entry that needs Envoy
	Warning   bool                `json:",omitempty"` // no call is known to fail
	Blocks    bool                `json:",omitempty"` // every call fails
	Headline  string              // the problem in a few words, without figures
	What      string              // the problem, as text
	Remedy    string              // what to do, as text
	Command   string              `json:",omitempty"` // solves or explains the problem
	Instances []string            `json:",omitempty"` // IDs of the first affected proxies
}

// Listener is an address at which an application calls an upstream.
type Listener struct {
	Service configentry.Service // the upstream
	Address string              // host and port, or the path of a socket
}
