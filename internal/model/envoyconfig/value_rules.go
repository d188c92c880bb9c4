package envoyconfig

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The values to which proxies limit settings.
const (
	MinWindowKB        = 64      // of http2_stream_window_kb; Envoy's minimum
	MaxBufferKB        = 1 << 20 // of buffers and windows
	MaxHeadersKB       = 8192    // Envoy's maximum
	MinEjectionPercent = 50      // with less, Envoy ejects none of two instances

	// MaxBuiltinTimeout is the longest timeout that the built-in proxy accepts.
	MaxBuiltinTimeout = time.Hour

	maxMilliseconds = math.MaxInt64 / int64(time.Millisecond)
)

// What proxies do with a value, as the end of a sentence.
const (
	usesDefault = "is ignored, so the default applies"
	meansNone   = "is treated as 0, which turns the setting off"
	overflows   = "is too large, and overflows"
)

func treatedAs(value any) string { return fmt.Sprintf("is treated as %v", value) }

// bounds are the integers that proxies apply as they are written.
type bounds struct {
	least, most  int64
	below, above string // what happens to the others; see integerEffect for negative values of unsigned fields
}

// effect returns what proxies do with n, or "" if they apply it.
func (b bounds) effect(n float64) string {
	switch {
	case n < float64(b.least) && n > 0:
		return treatedAs(b.least)
	case n < float64(b.least):
		return b.below
	case n > float64(b.most):
		return b.above
	}
	return ""
}

func clamped(least, most int64, below string) bounds {
	return bounds{least: least, most: most, below: below, above: treatedAs(most)}
}

var (
	anyCount        = bounds{most: math.MaxUint32, above: overflows}
	percentage      = bounds{most: 100, above: "is more than 100: Envoy rejects it"}
	portNumber      = bounds{most: math.MaxUint16, below: "is not a port", above: "is not a port"}
	optionalTimeout = bounds{most: maxMilliseconds, below: meansNone, above: overflows}
	requiredTimeout = bounds{
		least: 1, most: MaxBuiltinTimeout.Milliseconds(),
		below: usesDefault, above: "is more than an hour: the built-in proxy rejects it",
	}
)

// integerKeys has the bounds of every integer key at any depth. A test requires a row for each such field.
var integerKeys = map[string]bounds{
	"bind_port": portNumber, "port": portNumber, "name_ports": portNumber, "own_ports": portNumber,

	"connect_timeout_ms": requiredTimeout, "local_connect_timeout_ms": requiredTimeout, "handshake_timeout_ms": requiredTimeout,
	"local_request_timeout_ms": optionalTimeout, "local_idle_timeout_ms": optionalTimeout,
	"http_pool_idle_timeout_ms": {least: 1, most: maxMilliseconds, below: usesDefault, above: overflows},
	"xds_fetch_timeout_ms":      {most: maxMilliseconds, below: usesDefault, above: overflows},

	"http_request_buffer_kb":       clamped(0, MaxBufferKB, meansNone),
	"http_retry_buffer_kb":         clamped(64, MaxBufferKB, usesDefault),
	"http2_retry_buffer_kb":        clamped(1, MaxBufferKB, usesDefault),
	"http2_stream_window_kb":       clamped(MinWindowKB, MaxBufferKB, usesDefault),
	"http2_max_concurrent_streams": clamped(1, math.MaxInt32, usesDefault),
	"max_inbound_connections":      clamped(0, math.MaxInt32, meansNone),
	"max_request_headers_kb":       clamped(1, MaxHeadersKB, usesDefault),
	"max_response_headers_kb":      clamped(1, MaxHeadersKB, usesDefault),
	"max_headers_count":            clamped(1, math.MaxInt32, usesDefault),

	"envoy_gateway_trusted_hops": anyCount, "requests_per_second": anyCount, "requests_max_burst": anyCount,
	"max_connections": anyCount, "max_pending_requests": anyCount, "max_concurrent_requests": anyCount,
	"max_failures": anyCount, "consecutive_5xx": anyCount, "consecutive_gateway_failure": anyCount,
	"enforcing_consecutive_5xx": percentage, "enforcing_consecutive_gateway_failure": percentage,
	"max_ejection_percent": clamped(MinEjectionPercent, 100, treatedAs(MinEjectionPercent)),
}

// textKeys has the keys for which proxies silently replace an unknown text. Each function returns what happens to a text, or "".
var textKeys = map[string]func(string) string{
	"protocol":                 protocolEffect,
	"port_protocols":           protocolEffect,
	"local_source":             localSourceEffect,
	"envoy_dns_discovery_type": oneOf("LOGICAL_DNS", "STRICT_DNS"),
	"outside":                  oneOf("open", "closed", "service-connect"),
	"bind_address":             bindAddressEffect,
}

// oneOf returns the rule for a key with fixed values, of which the first is the default.
func oneOf(values ...string) func(string) string {
	return func(text string) string {
		if slices.Contains(values, text) {
			return ""
		}
		return "is not one of " + strings.Join(values, ", ") + ", and " + treatedAs(values[0])
	}
}

func protocolEffect(text string) string {
	return oneOf("tcp", "http", "http2", "grpc")(strings.ToLower(strings.TrimSpace(text)))
}

func localSourceEffect(text string) string {
	if text == "loopback" || text == "instance" {
		return ""
	}
	return "is not one of loopback, instance, and " + usesDefault
}

func bindAddressEffect(text string) string {
	if _, err := netip.ParseAddr(text); err != nil {
		return "is not an IP address, so a sidecar with Envoy listens at all addresses"
	}
	return ""
}

// strictBooleans has the keys whose readers convert fewer values than Decode does. Each function reports whether a value that is not
// a boolean is applied.
var strictBooleans = map[string]func(any) bool{
	"rebalance_connections": func(value any) bool { return isBoolText(fmt.Sprint(value)) },
	"prefer_ipv6":           isBoolText,
	"partial_names":         func(any) bool { return false },
}

func isBoolText(value any) bool {
	text, _ := value.(string)
	_, err := strconv.ParseBool(text)
	return err == nil
}

// undecodedSettings are the keys that only the built-in proxy, the dataplane or the servers read. No validation covers them.
type undecodedSettings struct {
	LocalServiceAddress string `mapstructure:"local_service_address"`
	Outside             string `mapstructure:"outside"`
	NamePorts           []int  `mapstructure:"name_ports"`
	OwnPorts            []int  `mapstructure:"own_ports"`
	PartialNames        bool   `mapstructure:"partial_names"`
	PreferIPv6          bool   `mapstructure:"prefer_ipv6"`
}
