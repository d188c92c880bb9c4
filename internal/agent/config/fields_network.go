package config

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
)

var networkFields = []field{
	{key: "bind_addr", address: oneIP, flag: "bind", def: "0.0.0.0", into: func(c *conf) any { return &c.BindAddr },
		note: "IP `address` that servers and gossip listen on. Accepts go-sockaddr templates."},
	{key: "advertise_addr", address: oneIP, flag: "advertise", defNote: "bind_addr, or the only private IPv4 address if that is 0.0.0.0",
		into: func(c *conf) any { return &c.AdvertiseAddr }, note: "IP `address` that this agent advertises to other agents. " +
			"Accepts go-sockaddr templates."},
	{key: "advertise_addr_ipv4", address: oneIP, check: checkFamily("an IPv4 address", netip.Addr.Is4),
		defNote: "advertise_addr, if it is of the same IP version", into: func(c *conf) any { return &c.AdvertiseIPv4 },
		note: "IPv4 address in the node's tagged addresses, for dual-stack networks. Accepts go-sockaddr templates."},
	{key: "advertise_addr_ipv6", address: oneIP, check: checkFamily("an IPv6 address", netip.Addr.Is6),
		defNote: "advertise_addr, if it is of the same IP version", into: func(c *conf) any { return &c.AdvertiseIPv6 },
		note: "IPv6 address in the node's tagged addresses, for dual-stack networks. Accepts go-sockaddr templates."},
	{key: "client_addr", address: listenIP, flag: "client", def: "127.0.0.1", into: func(c *conf) any { return &c.ClientAddrs },
		note: "IP `addresses` that the API listens on, separated by spaces. Accepts go-sockaddr templates."},
	{key: "serf_lan", address: oneIP, flag: "serf-lan-bind", defNote: "bind_addr", into: func(c *conf) any { return &c.SerfLANAddr },
		note: "IP `address` that gossip listens on. Accepts go-sockaddr templates."},
	{key: "serf_lan_allowed_cidrs", flag: "serf-lan-allowed-cidrs", kind: list, into: func(c *conf) any { return &c.SerfLANAllowed },
		note: "`Network` in CIDR notation from which gossip members are accepted; if unset, all are."},
	{key: "addresses.dns", address: listenIP, defNote: "client_addr", into: func(c *conf) any { return &c.Addresses.DNS },
		note: "IP addresses of the DNS listener. Accepts go-sockaddr templates."},
	{key: "addresses.http", address: listenAny, defNote: "client_addr", into: func(c *conf) any { return &c.Addresses.HTTP },
		note: "IP addresses of the HTTP listener, or unix:///path. Accepts go-sockaddr templates."},
	{key: "addresses.https", address: listenAny, defNote: "client_addr", into: func(c *conf) any { return &c.Addresses.HTTPS },
		note: "IP addresses of the HTTPS listener, or unix:///path. Accepts go-sockaddr templates."},
	{key: "addresses.grpc", address: listenAny, defNote: "client_addr", into: func(c *conf) any { return &c.Addresses.GRPC },
		note: "IP addresses of the gRPC listener, or unix:///path. Accepts go-sockaddr templates."},
	{key: "addresses.grpc_tls", address: listenAny, defNote: "client_addr", into: func(c *conf) any { return &c.Addresses.GRPCTLS },
		note: "IP addresses of the gRPC listener with TLS, or unix:///path. Accepts go-sockaddr templates."},
	{key: "ports.http", flag: "http-port", kind: integer, def: "8500", into: func(c *conf) any { return &c.Ports.HTTP },
		note: "`Port` of the HTTP API; -1 turns it off."},
	{key: "ports.https", flag: "https-port", kind: integer, def: "-1", into: func(c *conf) any { return &c.Ports.HTTPS },
		note: "`Port` of the HTTPS API; -1 turns it off."},
	{key: "ports.server", flag: "server-port", kind: integer, def: "8300", into: func(c *conf) any { return &c.Ports.Server },
		note: "RPC `port` on which servers accept other servers and client agents. All agents need the same value."},
	{key: "ports.dns", flag: "dns-port", kind: integer, def: "8600", into: func(c *conf) any { return &c.Ports.DNS },
		note: "`Port` of the DNS server; -1 turns it off."},
	{key: "ports.grpc", flag: "grpc-port", kind: integer, def: "-1", into: func(c *conf) any { return &c.Ports.GRPC },
		note: "`Port` of gRPC without TLS; -1 turns it off."},
	{key: "ports.grpc_tls", flag: "grpc-tls-port", kind: integer, defNote: "8503 on a server, -1 on a client agent",
		into: func(c *conf) any { return &c.Ports.GRPCTLS },
		note: "`Port` of gRPC with TLS; -1 turns it off. " +
			"If tls.grpc has no certificate, the port serves only peered clusters."},
	{key: "ports.serf_lan", flag: "serf-lan-port", kind: integer, def: "8301", into: func(c *conf) any { return &c.Ports.SerfLAN },
		note: "`Port` of gossip inside the datacenter."},
	{key: "ports.serf_wan", flag: "serf-wan-port", kind: integer, def: "8302", into: func(c *conf) any { return &c.Ports.SerfWAN }, missingFeature: noWAN,
		note: "`Port` of gossip between datacenters; -1 turns it off."},
	{key: "domain", flag: "domain", def: "consul.", into: func(c *conf) any { return &c.Domain },
		note: "DNS `domain`, also used for the names in the servers' certificates."},
	{key: "retry_join", address: anyList, flag: "retry-join", kind: list, into: func(c *conf) any { return &c.RetryJoin },
		note: "`Address` to join, or provider=aws tag_key=… tag_value=… for cloud auto-join. That also accepts service=ecs " +
			"for the tags of ECS tasks, region, endpoint, addr_type, ecs_cluster, ecs_family, access_key_id and secret_access_key. " +
			"An address can be a go-sockaddr template. " +
			"Addresses from flags are tried before those from files."},
	{key: "rejoin_after_leave", flag: "rejoin", kind: boolean, def: "false", into: func(c *conf) any { return &c.RejoinAfterLeave },
		note: "Rejoin the previous cluster members at startup, even after a graceful leave."},
	{key: "retry_interval", flag: "retry-interval", kind: duration, def: "30s", into: func(c *conf) any { return &c.RetryInterval },
		note: "`Time` between attempts to join."},
	{key: "retry_max", flag: "retry-max", kind: integer, def: "0", into: func(c *conf) any { return &c.RetryMax },
		note: "`Number` of attempts to join before giving up; 0 is no limit."},
	{key: "reconnect_timeout", kind: duration, def: "72h", into: func(c *conf) any { return &c.ReconnectTimeout },
		note: "Time after which a failed node is removed from the cluster."},
	{key: "advertise_reconnect_timeout", kind: duration, into: func(c *conf) any { return &c.AdvertiseReconn },
		note: "Time after which other agents remove this client agent from the cluster once it has failed."},
	{key: "gossip_lan.gossip_nodes", kind: integer, defNote: "3", into: func(c *conf) any { return &c.GossipLAN.GossipNodes },
		note: "Number of members to gossip to in each gossip_lan.gossip_interval."},
	{key: "gossip_lan.gossip_interval", kind: duration, defNote: "200ms, 20ms with -dev", into: func(c *conf) any { return &c.GossipLAN.GossipInterval },
		note: "Interval between rounds of gossip messages."},
	{key: "gossip_lan.probe_interval", kind: duration, defNote: "1s, 100ms with -dev", into: func(c *conf) any { return &c.GossipLAN.ProbeInterval },
		note: "Interval between failure detection probes. Longer intervals suit many agents on one machine: less load, " +
			"but slower failure detection."},
	{key: "gossip_lan.probe_timeout", kind: duration, defNote: "500ms, 100ms with -dev", into: func(c *conf) any { return &c.GossipLAN.ProbeTimeout },
		note: "How long to wait for a member to respond to a probe before asking other members to probe it; at most probe_interval."},
	{key: "gossip_lan.retransmit_mult", kind: integer, defNote: "4", into: func(c *conf) any { return &c.GossipLAN.RetransmitMult },
		note: "Controls how often a gossip message is retransmitted: " +
			"this value times the logarithm of the number of members."},
	{key: "gossip_lan.suspicion_mult", kind: integer, defNote: "4 (8 with -dev)",
		into: func(c *conf) any { return &c.GossipLAN.SuspicionMult },
		note: "Multiplier for the time until an unresponsive member is declared failed, " +
			"which is this value times probe_interval times the logarithm of the number of members."},
	{key: "disable_coordinates", kind: boolean, def: "false", into: func(c *conf) any { return &c.NoCoordinates },
		note: "Disable network coordinates. Results cannot be sorted by round-trip time then, and `consul rtt` does not work."},
	{key: "encrypt", flag: "encrypt", into: func(c *conf) any { return &c.Encrypt },
		note: "Gossip `key`: base64 of 16, 24 or 32 bytes."},
	{key: "encrypt_verify_incoming", kind: boolean, def: "true", into: func(c *conf) any { return &c.EncryptVerifyIn },
		note: "Reject unencrypted gossip."},
	{key: "encrypt_verify_outgoing", kind: boolean, def: "true", into: func(c *conf) any { return &c.EncryptVerifyOut },
		note: "Encrypt outgoing gossip."},
	{key: "disable_keyring_file", flag: "disable-keyring-file", kind: boolean, def: "false", into: func(c *conf) any { return &c.DisableKeyring },
		note: "Do not save gossip keys in the data directory."},
	{key: "auto_encrypt.tls", kind: boolean, def: "false", into: func(c *conf) any { return &c.AutoEncrypt.TLS },
		note: "On a client agent, request a TLS certificate from the servers."},
	{key: "auto_encrypt.allow_tls", kind: boolean, def: "false", into: func(c *conf) any { return &c.AutoEncrypt.AllowTLS },
		note: "On a server, sign TLS certificates for client agents."},
	{key: "auto_encrypt.ip_san", kind: list, into: func(c *conf) any { return &c.AutoEncrypt.IPSAN },
		note: "Additional IP addresses to request in the auto_encrypt certificate."},
	{key: "auto_encrypt.dns_san", kind: list, into: func(c *conf) any { return &c.AutoEncrypt.DNSSAN },
		note: "Additional DNS names to request in the auto_encrypt certificate."},
}

var httpFields = []field{
	{key: "unix_sockets.user", into: func(c *conf) any { return &c.UnixSockets.User },
		note: "Name or ID of the user that owns the listeners' Unix sockets."},
	{key: "unix_sockets.group", into: func(c *conf) any { return &c.UnixSockets.Group },
		note: "Name or ID of the group that owns the listeners' Unix sockets."},
	{key: "unix_sockets.mode", into: func(c *conf) any { return &c.UnixSockets.Mode },
		note: "Permissions of the listeners' Unix sockets, in octal."},
	{key: "http_config.block_endpoints", kind: list, into: func(c *conf) any { return &c.HTTP.BlockEndpoints },
		note: "Prefixes of API paths to block with status 403."},
	{key: "http_config.response_headers", kind: table, into: func(c *conf) any { return &c.HTTP.ResponseHeaders },
		note: "Headers added to every HTTP response."},
	{key: "http_config.allow_write_http_from", flag: "allow-write-http-from", kind: list, into: func(c *conf) any { return &c.HTTP.AllowWriteHTTPFrom },
		note: "`Network` in CIDR notation from which write requests are accepted; if unset, all are."},
	{key: "disable_http_unprintable_char_filter", kind: boolean, def: "false", into: func(c *conf) any { return &c.HTTP.AllowUnprintable },
		note: "Allow unprintable characters in KV key names. Enable this only to delete existing keys with such names."},
	{key: "http_config.max_header_bytes", kind: integer, def: "0", into: func(c *conf) any { return &c.HTTP.MaxHeaderBytes },
		note: "Maximum size of a request's headers in bytes; 0 means 64 KiB."},
	{key: "http_config.use_cache", kind: boolean, def: "true", into: func(c *conf) any { return &c.HTTP.UseCache },
		note: "Whether reads with `?cached` may be served from the agent's cache."},
	{key: "cache.entry_fetch_rate", kind: number, defNote: "no limit", into: func(c *conf) any { return &c.Cache.FetchRate },
		note: "Maximum refreshes per second of one entry in a client agent's cache; 0 or less is no limit."},
	{key: "cache.entry_fetch_max_burst", kind: integer, def: "2", into: func(c *conf) any { return &c.Cache.FetchBurst },
		note: "Maximum burst of refreshes above cache.entry_fetch_rate."},
	{key: "http_config.read_timeout", kind: duration, def: "10s", check: timeoutFrom(time.Second, true), into: func(c *conf) any { return &c.HTTP.ReadTimeout },
		note: "Timeout for reading a request body, at least 1s; 0 is no limit. A snapshot upload may take longer while it makes progress."},
	{key: "http_config.read_header_timeout", kind: duration, defNote: "limits.https_handshake_timeout", check: timeoutFrom(time.Second, false), into: func(c *conf) any { return &c.HTTP.ReadHeaderTimeout },
		note: "Timeout for reading request headers, at least 1s."},
	{key: "http_config.write_timeout", kind: duration, def: "30s", check: timeoutFrom(time.Second, true), into: func(c *conf) any { return &c.HTTP.WriteTimeout },
		note: "Timeout for writing a response, at least 1s; 0 is no limit. The wait of a blocking query does not count."},
	{key: "http_config.idle_timeout", kind: duration, def: "120s", check: timeoutFrom(10*time.Second, false),
		into: func(c *conf) any { return &c.HTTP.IdleTimeout },
		note: "Time after which an idle connection is closed, at least 10s. Keep it above that of clients and load balancers."},
}

// timeoutFrom returns a check for durations from a minimum. With unlimited, 0 and negative ones are allowed.
func timeoutFrom(minimum time.Duration, unlimited bool) func(any) error {
	return func(v any) error {
		switch d, err := time.ParseDuration(v.(string)); {
		case err != nil:
			return fmt.Errorf("invalid duration: %q: %s", v, jsontype.DurationHint(v.(string)))
		case d < minimum && !(unlimited && d <= 0):
			return fmt.Errorf("%s is less than %s", d, minimum)
		}
		return nil
	}
}
