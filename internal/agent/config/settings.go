package config

import (
	"time"

	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/agent/watch"
	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Config is the complete configuration of an agent, merged and validated.
type Config struct {
	NodeName          string
	NodeID            string // a UUID; "" for the ID in the data directory, created on the first start
	NodeMeta          map[string]string
	Locality          catalog.Locality // of the node, and the default for services
	Datacenter        string
	PrimaryDatacenter string
	Partition         string // of a client agent; servers belong to default
	Domain            string // DNS domain without leading and trailing dots
	DNS               DNS
	DataDir           string // "" only in dev mode: nothing is stored
	Dev               bool   // in memory, fast timings, pretty JSON
	Server            bool
	Bootstrap         bool // this server can elect itself
	BootstrapExpect   int

	BindAddr       string // IP address for cluster traffic
	AdvertiseAddr  string // IP address for other agents
	AdvertiseIPv4  string // tagged addresses of the node; "" is AdvertiseAddr if it is of that family
	AdvertiseIPv6  string
	SerfLANAddr    string // IP address for gossip; "" is BindAddr
	SerfLANAllowed []string
	Ports          Ports
	ClientAddrs    []string  // default IP addresses of the API
	Addresses      Addresses // per listener; empty is ClientAddrs
	UnixSockets    UnixSockets

	RetryJoin         []string
	RetryInterval     time.Duration
	RetryMax          int
	RejoinAfterLeave  bool
	Encrypt           logging.Secret // base64 gossip key
	LeaveOnTerminate  bool
	SkipLeaveOnInt    bool
	ReconnectTimeout  time.Duration
	AdvertiseReconn   time.Duration
	GossipLAN         gossip.Timing
	CentralSvcConfig  bool
	ConnectEnabled    bool
	PeeringEnabled    bool
	MeshCA            ca.Settings // initial configuration; zero is the defaults
	EnableDebug       bool
	DisableKeyring    bool
	NoCoordinates     bool
	DefaultQueryTime  time.Duration // of a blocking query without a wait time
	MaxQueryTime      time.Duration
	EncryptVerifyIn   bool
	EncryptVerifyOut  bool
	PidFile           string
	UIEnabled         bool
	UIPath            string            // "" is /ui/
	UIDashboards      map[string]string // URL templates; the web UI uses "service"
	AutoReloadConfig  bool
	SnapshotThreshold uint64
	SnapshotInterval  time.Duration
	TrailingLogs      uint64
	RPCHold           time.Duration    // maximum wait for a leader or server; 0 is 7 seconds
	LeaveDrainTime    time.Duration    // time in which a server that has left passes requests on to others
	RejoinAgeMax      time.Duration    // a server that was stopped for longer does not start again; 0 is no limit
	DiscoveryMaxStale time.Duration    // any server answers reads of the catalog whose state is not older; 0 is only the leader
	SessionTTLMin     time.Duration    // 0 is 10 seconds
	AnyKeyName        bool             // new keys may have any name, see kv.CheckKey
	RaftMultiplier    int              // for the raft timeouts; 0 is DefaultRaftMultiplier
	Autopilot         autopilot.Config // used until an operator changes it; zero is the defaults

	Services           []local.ServiceDefinition // from the configuration files
	Checks             []check.Definition
	EnableScripts      bool          // allow script checks registered through the API
	EnableLocalScripts bool          // allow script checks in configuration files
	CheckUpdates       time.Duration // check_update_interval: maximum delay for changes of the output alone; 0 is none
	AgentTLSForChecks  bool          // health checks use the CA and certificate of tls.internal_rpc
	CheckOutputMax     int           // maximum bytes of a check's output; 0 is 4096
	DiscardCheckOutput bool          // discard the output of checks
	SidecarPorts       local.Ports   // for sidecars without a port
	ExposePorts        local.Ports   // for checks exposed through sidecars
	Watches            []Watch

	DefaultIntentionPolicy string              // "allow", "deny", or "" for the default policy of the ACLs
	ObservedCallsRetention time.Duration       // 0 is observed.DefaultRetention
	BootstrapEntries       []configentry.Entry // created by the leader if missing; normalised

	ACL         ACL
	Bucket      Bucket
	TLS         TLS
	AutoEncrypt AutoEncrypt
	Audit       Audit
	HTTP        HTTP
	Cache       Cache
	Limits      Limits

	BalanceProxies        bool          // servers spread the streams of proxies among themselves
	GRPCKeepaliveInterval time.Duration // idle time before a keepalive ping; 0 is 30 s
	GRPCKeepaliveTimeout  time.Duration // for the response; 0 is 20 s

	Telemetry Telemetry
	Log       logging.Config

	Fixed map[string]Setting // settings that need a restart, by their names in the configuration files
}

// Setting is the value of a setting.
type Setting struct {
	Value    any
	Explicit bool // set by a file or flag, otherwise a default that can depend on other settings
}

// Watch is a watches block: a query with a handler for its changes.
type Watch struct {
	watch.Query // without a token the agent's default token is used
	watch.Handler
}

// DNS is the configuration of the DNS server.
type DNS struct {
	dnsserver.Config                   // completed by other settings
	TTLs             map[string]string // of services, unparsed
	Strategy         string            // sequential or random
	UseCache         bool
	CacheMaxAge      time.Duration // limit for MaxStale if UseCache is set
}

// Ports are TCP port numbers, for gossip and DNS also UDP; -1 disables the listener.
type Ports struct {
	DNS, HTTP, HTTPS, GRPC, GRPCTLS, SerfLAN, SerfWAN, Server int
}

// Addresses are IP addresses, or unix:///path for HTTP, HTTPS and gRPC.
type Addresses struct {
	DNS, HTTP, HTTPS, GRPC, GRPCTLS []string
}

// UnixSockets has the owner and permissions of the listeners' sockets. Empty fields keep the system's defaults.
type UnixSockets struct {
	User, Group string // names or IDs
	Mode        string // octal
}

// Bucket is the control_plane_bucket stanza.
type Bucket struct {
	Name, Region     string
	Epoch            uint64
	Days             int
	SnapshotInterval time.Duration
}

// ACL is the acl stanza.
type ACL struct {
	Enabled             bool
	DefaultPolicy       string // "allow" or "deny"
	DownPolicy          string
	TokenTTL            time.Duration
	PolicyTTL           time.Duration
	RoleTTL             time.Duration
	EnableKeyListPolicy bool
	TokenPersistence    bool
	TokenReplication    bool
	Tokens              ACLTokens
}

// ACLTokens are the tokens in the configuration.
type ACLTokens struct {
	InitialManagement             logging.Secret
	Default                       logging.Secret
	Agent                         logging.Secret
	ControlPlane                  logging.Secret
	AgentRecovery                 logging.Secret
	Replication                   logging.Secret
	ConfigFileServiceRegistration logging.Secret
	DNS                           logging.Secret
}

// TLS is the tls stanza, with defaults applied to each listener.
type TLS struct {
	InternalRPC TLSListener
	HTTPS       TLSListener
	GRPC        TLSListener
}

// TLSListener has the TLS settings of a listener. Files are PEM paths.
type TLSListener struct {
	CAFile, CAPath       string
	CertFile, KeyFile    string
	MinVersion           string // TLSv1_0 … TLSv1_3
	CipherSuites         []string
	VerifyIncoming       bool
	VerifyOutgoing       bool
	VerifyServerHostname bool
	UseAutoCert          bool
}

// AutoEncrypt is the auto_encrypt stanza.
type AutoEncrypt struct {
	TLS, AllowTLS bool
	IPSAN, DNSSAN []string
}

// Audit is the audit stanza.
type Audit struct {
	Enabled bool
	Sinks   []AuditSink
}

// AuditSink is one sink of the audit stanza.
type AuditSink struct {
	Name, Type, Format, Path, DeliveryGuarantee, Mode string
	Include, Exclude                                  []string // patterns of operations
	RotateDuration                                    time.Duration
	RotateMaxFiles                                    int
	RotateBytes                                       int64
}

// HTTP is the http_config stanza.
type HTTP struct {
	BlockEndpoints     []string
	ResponseHeaders    map[string]string
	AllowWriteHTTPFrom []string
	MaxHeaderBytes     int
	UseCache           bool // respond to reads with ?cached from the cache
	AllowUnprintable   bool // of keys in paths

	ReadTimeout       time.Duration // for a request's body; 0 is 10 seconds, negative is unlimited
	ReadHeaderTimeout time.Duration // 0 is HTTPSHandshakeTimeout
	WriteTimeout      time.Duration // for a finished response; 0 is 30 seconds, negative is unlimited
	IdleTimeout       time.Duration // between two requests; 0 is 2 minutes
}

// Cache is the cache stanza: limits for the updates of an entry in a client agent's cache.
type Cache struct {
	FetchRate  float64 // per second; 0 or less is unlimited
	FetchBurst int
}

// Limits is the limits stanza.
type Limits struct {
	RPCHandshakeTimeout   time.Duration // of the server port; 0 is the default, as for RPCMaxConnsPerClient
	RPCMaxConnsPerClient  int
	HTTPMaxConnsPerClient int
	GRPCMaxStreams        int // 0 is 32768
	HTTPSHandshakeTimeout time.Duration
	KVMaxValueSize        int64 // bytes; 0 is 512 KiB, as for TxnMaxReqLen
	TxnMaxReqLen          int64

	RPCRate     float64 // requests per second forwarded by a client agent; 0 or less is unlimited, as for all rates
	RPCMaxBurst int     // burst for RPCRate; 0 is 1000

	RPCClientTimeout time.Duration // for the response to a forwarded request; 0 is unlimited

	RequestMode                     string // "disabled", "permissive" or "enforcing"; "" is "disabled"
	ReadRate, WriteRate             float64
	SourceReadRate, SourceWriteRate float64

	LoginsVerifying, LoginsWaiting int           // 0 is the default of limit.Queue, as for LoginsWait
	LoginsWait                     time.Duration // maximum wait for a slot
	LoginSourceRate                float64
	LoginMethodRate                float64
}

// Telemetry is the telemetry stanza, without settings that have no effect.
type Telemetry struct {
	Prefix              string // prefix of all metrics; "" is "consul"
	DisableHostname     bool
	PrefixFilter        []string // each "+prefix" or "-prefix"
	FilterDefault       bool
	PrometheusRetention time.Duration
	HostMetrics         bool // include metrics of the machine

	StatsD, Statsite, DogStatsD string   // addresses of servers to which metrics are sent, "" is none
	DogStatsDTags               []string // added to each metric

	Certificates CertificateTelemetry
}

// CertificateTelemetry is the telemetry.certificate stanza.
type CertificateTelemetry struct {
	Enabled          bool
	CriticalDays     int
	WarningDays      int
	ExcludeAutomatic bool // leave out certificates that agents renew
}

// Enforced is the delivery guarantee of a sink that must record every operation.
const Enforced = "enforced"

// DefaultRaftMultiplier is the largest one with which a failover, up to three election timeouts, ends before requests stop
// waiting for a leader (docs/decisions/0080-leader-under-load.md).
const DefaultRaftMultiplier = 2
