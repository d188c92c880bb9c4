package local

import (
	"log/slog"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Ports is an inclusive range of TCP ports.
type Ports struct{ Min, Max int }

// Defaults for zero values.
var (
	defaultSidecarPorts = Ports{21000, 21255}
	defaultExposePorts  = Ports{21500, 21755}
)

const (
	deregisterInterval = 30 * time.Second
	minReap            = time.Minute
)

// Config configures a State. NodeName, Node, Client and Log are required.
type Config struct {
	NodeName   string
	Datacenter string
	Partition  string              // the agent's partition; "" is default
	Locality   *catalog.Locality   // of services without their own; may be nil
	Server     bool                // the agent is a server, so the leader registers its service consul
	DataDir    string              // "" disables persistence
	Node       func() catalog.Node // returns the current catalog entry for this node
	Client     *api.Client         // for the catalog; created by NewClient
	Members    func() int          // number of cluster members; nil is 1

	// Stored returns this node's entry in the catalog, which a server reads without a token. Stored is nil on client
	// agents.
	Stored func() *catalog.Node

	// Tokens for syncing. An item is synced with its own token, else with the default token, else with the agent's
	// token. A function may be nil or return "".
	DefaultToken, AgentToken, FileToken func() logging.Secret

	DiscardOutput func() bool // reports whether the output of checks is discarded; nil keeps it

	// Replaced is called when a service is registered with a different token than before; may be nil.
	Replaced func(old, now logging.Secret)

	ExposePorts   Ports         // ports for checks through a proxy; zero is 21500 to 21755
	SidecarPorts  Ports         // zero is 21000 to 21255; negative disables automatic ports for sidecars
	CheckUpdates  time.Duration // maximum delay of an update with only new check output; 0 for no delay
	RemoteScripts bool          // allow scripts in checks from the API
	LocalScripts  bool          // allow scripts in checks from configuration files
	Check         check.Options // for every check; the State sets the fields that differ between checks

	Log     *slog.Logger
	Metrics *telemetry.Metrics // may be nil
	Now     func() time.Time   // nil is time.Now
}

func (c *Config) now() time.Time {
	if c.Now == nil {
		return time.Now()
	}
	return c.Now()
}

// scope returns the agent's partition with a namespace.
func (c *Config) scope(namespace string) tenancy.Scope {
	return tenancy.Scope{Namespace: namespace, Partition: c.partition()}
}

func (c *Config) partition() string {
	if c.Partition == "" {
		return tenancy.DefaultName
	}
	return c.Partition
}

func (c *Config) sidecarPorts() Ports {
	if c.SidecarPorts == (Ports{}) {
		return defaultSidecarPorts
	}
	return c.SidecarPorts
}

func (c *Config) exposePorts() Ports {
	if c.ExposePorts == (Ports{}) {
		return defaultExposePorts
	}
	return c.ExposePorts
}

// secret calls a token function that may be nil.
func secret(source func() logging.Secret) logging.Secret {
	if source == nil {
		return ""
	}
	return source()
}
