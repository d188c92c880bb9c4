package envoyconfig

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-viper/mapstructure/v2"
)

// ExactBalance distributes connections evenly over Envoy's worker threads.
const ExactBalance = "exact_balance"

// Settings are the keys of a proxy's Config for xDS resources.
type Settings struct {
	Protocol                  string            `mapstructure:"protocol"`
	PortProtocols             map[string]string `mapstructure:"port_protocols"`
	BindAddress               string            `mapstructure:"bind_address"`
	BindPort                  int               `mapstructure:"bind_port"`
	LocalConnectTimeoutMs     int               `mapstructure:"local_connect_timeout_ms"`
	LocalRequestTimeoutMs     *int              `mapstructure:"local_request_timeout_ms"`
	LocalIdleTimeoutMs        *int              `mapstructure:"local_idle_timeout_ms"`
	HandshakeTimeoutMs        int               `mapstructure:"handshake_timeout_ms"`
	PoolIdleTimeoutMs         int               `mapstructure:"http_pool_idle_timeout_ms"`
	RequestBufferKB           *int              `mapstructure:"http_request_buffer_kb"`
	HTTP1RetryBufferKB        int               `mapstructure:"http_retry_buffer_kb"`
	RetryBufferKB             int               `mapstructure:"http2_retry_buffer_kb"`
	StreamWindowKB            int               `mapstructure:"http2_stream_window_kb"`
	ConcurrentStreams         int               `mapstructure:"http2_max_concurrent_streams"`
	MaxInboundConnections     int               `mapstructure:"max_inbound_connections"`
	MaxRequestHeadersKB       int               `mapstructure:"max_request_headers_kb"`
	MaxResponseHeadersKB      int               `mapstructure:"max_response_headers_kb"`
	MaxHeadersCount           int               `mapstructure:"max_headers_count"`
	BalanceInboundConnections string            `mapstructure:"balance_inbound_connections"`
	PublicListener            string            `mapstructure:"envoy_public_listener_json"`
	LocalCluster              string            `mapstructure:"envoy_local_cluster_json"`
	ListenerTracing           string            `mapstructure:"envoy_listener_tracing_json"`
	FetchTimeoutMs            *int              `mapstructure:"xds_fetch_timeout_ms"`

	FollowDeployments    *bool `mapstructure:"follow_deployments"`    // the servers read it in proxy-defaults; nil means true
	RebalanceConnections *bool `mapstructure:"rebalance_connections"` // see proxycfg.Rebalance

	Tracing    `mapstructure:",squash"`
	CloudWatch `mapstructure:",squash"`
	Requests   `mapstructure:",squash"`
	Reuse      `mapstructure:",squash"`

	// From separate fields of config entries.
	LocalSource   string     `mapstructure:"local_source"`
	MutualTLSMode string     `mapstructure:"mutual_tls_mode"`
	RateLimits    RateLimits `mapstructure:"rate_limits"`

	Gateway `mapstructure:",squash"`
}

// Gateway has the additional settings of gateways, for listener addresses and DNS.
type Gateway struct {
	NoDefaultBind       bool                   `mapstructure:"envoy_gateway_no_default_bind"` // do not listen at the registered address
	BindTaggedAddresses bool                   `mapstructure:"envoy_gateway_bind_tagged_addresses"`
	BindAddresses       map[string]BindAddress `mapstructure:"envoy_gateway_bind_addresses"`
	DNSDiscoveryType    string                 `mapstructure:"envoy_dns_discovery_type"`   // "LOGICAL_DNS" or "STRICT_DNS"
	ConnectTimeoutMs    int                    `mapstructure:"connect_timeout_ms"`         // to destinations of the gateway
	TrustedHops         *uint32                `mapstructure:"envoy_gateway_trusted_hops"` // HTTP proxies in front of the gateway; nil means 1
}

// BindAddress is a listener address.
type BindAddress struct {
	Address string `mapstructure:"address"`
	Port    int    `mapstructure:"port"`
}

// RateLimits limit the requests to an instance.
type RateLimits struct {
	InstanceLevel struct {
		Rate   `mapstructure:",squash"`
		Routes []RouteRate `mapstructure:"routes"`
	} `mapstructure:"instance_level"`
}

// Rate is a request rate; PerSecond 0 means unlimited.
type Rate struct {
	PerSecond uint32 `mapstructure:"requests_per_second"`
	Burst     uint32 `mapstructure:"requests_max_burst"` // 0 means PerSecond
}

// RouteRate is the rate for requests matching one of the path fields.
type RouteRate struct {
	Rate   `mapstructure:",squash"`
	Exact  string `mapstructure:"path_exact"`
	Prefix string `mapstructure:"path_prefix"`
	Regex  string `mapstructure:"path_regex"`
}

// UpstreamSettings are the keys of an upstream's Config.
type UpstreamSettings struct {
	Protocol                   string              `mapstructure:"protocol"`
	ConnectTimeoutMs           int                 `mapstructure:"connect_timeout_ms"`
	Limits                     Limits              `mapstructure:"limits"`
	PassiveHealthCheck         *PassiveHealthCheck `mapstructure:"passive_health_check"`
	BalanceOutboundConnections string              `mapstructure:"balance_outbound_connections"`
	Listener                   string              `mapstructure:"envoy_listener_json"`
	Cluster                    string              `mapstructure:"envoy_cluster_json"`
}

// Limits are the circuit breaker limits of an upstream.
type Limits struct {
	MaxConnections        *uint32 `mapstructure:"max_connections"`
	MaxPendingRequests    *uint32 `mapstructure:"max_pending_requests"`
	MaxConcurrentRequests *uint32 `mapstructure:"max_concurrent_requests"`
}

// PassiveHealthCheck configures the temporary ejection of failing instances.
type PassiveHealthCheck struct {
	Interval                           time.Duration  `mapstructure:"interval"`
	MaxFailures                        uint32         `mapstructure:"max_failures"`
	Consecutive5xx                     *uint32        `mapstructure:"consecutive_5xx"`
	EnforcingConsecutive5xx            *uint32        `mapstructure:"enforcing_consecutive_5xx"`
	ConsecutiveGatewayFailure          *uint32        `mapstructure:"consecutive_gateway_failure"`
	EnforcingConsecutiveGatewayFailure *uint32        `mapstructure:"enforcing_consecutive_gateway_failure"`
	MaxEjectionPercent                 *uint32        `mapstructure:"max_ejection_percent"`
	BaseEjectionTime                   *time.Duration `mapstructure:"base_ejection_time"`
}

// Decode reads the keys of a Config into the fields of out. Invalid values are left out and named in the error.
func Decode(config map[string]any, out any) error {
	if len(config) == 0 {
		return nil
	}
	return decode(config, out)
}

func decode(value, out any) error {
	d, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{
		Result: out, WeaklyTypedInput: true, DecodeHook: mapstructure.StringToTimeDurationHookFunc(),
		MatchName: func(key, field string) bool { return normalizeKey(key) == normalizeKey(field) },
	})
	if err != nil {
		return err
	}
	if err := d.Decode(value); err != nil {
		messages := describeInvalid(err)
		slices.Sort(messages)
		return errors.New(strings.Join(messages, "; "))
	}
	return nil
}

// describeInvalid returns a message for each key in an error of the decoder, which joins the errors of each object and list.
func describeInvalid(err error) (messages []string) {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		for _, inner := range joined.Unwrap() {
			messages = append(messages, describeInvalid(inner)...)
		}
		return messages
	}

	key, hasKey := errors.AsType[*mapstructure.DecodeError](err)
	unparsable, isText := errors.AsType[*mapstructure.ParseError](err)
	if !hasKey || !isText || !errors.Is(unparsable.Err, strconv.ErrSyntax) {
		return []string{err.Error()}
	}
	want := "true or false"
	switch {
	case unparsable.Expected.CanInt():
		want = "an integer"
	case unparsable.Expected.CanUint():
		want = "an integer of at least 0"
	case unparsable.Expected.CanFloat():
		want = "a number"
	}
	return []string{fmt.Sprintf("%s must be %s, not %q", key.Name(), want, unparsable.Value)}
}

// normalizeKey returns a key in lower case without underscores, so that MaxConnections equals max_connections.
func normalizeKey(key string) string {
	out := make([]byte, 0, len(key))
	for i := range len(key) {
		switch c := key[i]; {
		case c >= 'A' && c <= 'Z':
			out = append(out, c+'a'-'A')
		case c != '_':
			out = append(out, c)
		}
	}
	return string(out)
}
