package config

import (
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
)

var dnsFields = checkedDNS([]field{
	{key: "alt_domain", reload: true, flag: "alt-domain", into: func(c *conf) any { return &c.DNS.AltDomain },
		note: "Additional `domain` to serve DNS for."},
	{key: "recursors", address: anyList, reload: true, flag: "recursor", kind: list, into: func(c *conf) any { return &c.DNS.Recursors },
		note: "`Address` of a DNS server to which queries outside the Consul domain are forwarded. If unset, these queries are refused. " +
			"Accepts go-sockaddr templates."},
	{key: "dns_config.allow_stale", reload: true, kind: boolean, def: "true", into: func(c *conf) any { return &c.DNS.AllowStale },
		note: "Allow DNS responses from the agent's cache and from servers that may lag behind the leader. If false, " +
			"each query is sent to the servers."},
	{key: "dns_config.max_stale", reload: true, kind: duration, def: "87600h", into: func(c *conf) any { return &c.DNS.MaxStale },
		note: "Maximum staleness of the data in DNS responses. Staleness is the time since a server's last contact with the leader, " +
			"or a client agent's last contact with any server."},
	{key: "dns_config.use_cache", reload: true, kind: boolean, def: "false", into: func(c *conf) any { return &c.DNS.UseCache },
		note: "Apply dns_config.cache_max_age."},
	{key: "dns_config.cache_max_age", reload: true, kind: duration, def: "0s", into: func(c *conf) any { return &c.DNS.CacheMaxAge },
		note: "Maximum age of the data in DNS responses when dns_config.use_cache is set; 0 is no limit. " +
			"If dns_config.max_stale is lower, it applies instead."},
	{key: "dns_config.node_ttl", reload: true, kind: duration, def: "0s", into: func(c *conf) any { return &c.DNS.NodeTTL },
		note: "TTL of DNS records for nodes."},
	{key: "dns_config.service_ttl", reload: true, kind: table, into: func(c *conf) any { return &c.DNS.TTLs },
		note: "TTL of DNS records for services, by service name; prefix* and * are wildcards."},
	{key: "dns_config.only_passing", reload: true, kind: boolean, def: "false", into: func(c *conf) any { return &c.DNS.OnlyPassing },
		note: "Omit instances with a warning check from DNS responses, in addition to critical ones."},
	{key: "dns_config.prefer_namespace", reload: true, kind: boolean, def: "false", into: func(c *conf) any { return &c.DNS.PreferNamespace },
		note: "In a DNS name such as web.service.NAME.consul, treat NAME as a namespace instead of a datacenter."},
	{key: "dns_config.enable_truncate", reload: true, kind: boolean, def: "false", into: func(c *conf) any { return &c.DNS.Truncate },
		note: "Set the truncated flag in responses with omitted records, so that resolvers retry over TCP."},
	{key: "dns_config.udp_answer_limit", reload: true, kind: integer, def: "3", into: func(c *conf) any { return &c.DNS.UDPAnswerLimit },
		note: "Maximum number of records in responses over UDP without EDNS; 0 is as many as fit."},
	{key: "dns_config.a_record_limit", reload: true, kind: integer, def: "0", into: func(c *conf) any { return &c.DNS.ARecordLimit },
		note: "Maximum number of address records in a response; 0 is no limit."},
	{key: "dns_config.disable_compression", reload: true, kind: boolean, def: "false", into: func(c *conf) any { return &c.DNS.NoCompression },
		note: "Disable name compression in DNS responses."},
	{key: "dns_config.enable_additional_node_meta_txt", reload: true, kind: boolean, def: "true", into: func(c *conf) any { return &c.DNS.NodeMeta },
		note: "Add TXT records with node metadata to the responses to node lookups and SRV lookups."},
	{key: "dns_config.recursor_strategy", reload: true, def: "sequential", into: func(c *conf) any { return &c.DNS.Strategy },
		note: "Order in which recursors are tried: sequential or random."},
	{key: "dns_config.recursor_timeout", reload: true, kind: duration, def: "2s", into: func(c *conf) any { return &c.DNS.RecursorTimeout },
		note: "Timeout for a query to one recursor."},
	{key: "dns_config.soa.refresh", reload: true, kind: integer, def: "3600", into: func(c *conf) any { return &c.DNS.SOA.Refresh },
		note: "REFRESH of the SOA record: seconds after which secondary servers check for updates."},
	{key: "dns_config.soa.retry", reload: true, kind: integer, def: "600", into: func(c *conf) any { return &c.DNS.SOA.Retry },
		note: "RETRY of the SOA record: seconds after which secondary servers retry a failed refresh."},
	{key: "dns_config.soa.expire", reload: true, kind: integer, def: "86400", into: func(c *conf) any { return &c.DNS.SOA.Expire },
		note: "EXPIRE of the SOA record: seconds after which secondary servers stop serving the zone."},
	{key: "dns_config.soa.min_ttl", reload: true, kind: integer, def: "0", into: func(c *conf) any { return &c.DNS.SOA.MinTTL },
		note: "Minimum TTL of the SOA record: seconds for which resolvers may cache negative responses."},
})

// checkedDNS adds the check of each field's kind.
func checkedDNS(fields []field) []field {
	for i := range fields {
		switch f := &fields[i]; {
		case f.kind == duration:
			f.check = checkDuration
		case f.kind == integer:
			f.check = func(v any) error {
				if n := v.(int64); n < 0 || n > math.MaxInt32 {
					return fmt.Errorf("%d is not between 0 and %d", n, math.MaxInt32)
				}
				return nil
			}
		case f.key == "dns_config.recursor_strategy":
			f.check = func(v any) error {
				if v != "sequential" && v != "random" {
					return fmt.Errorf("%q is neither sequential nor random", v)
				}
				return nil
			}
		}
	}
	return fields
}

func checkDuration(v any) error {
	switch d, err := time.ParseDuration(v.(string)); {
	case err != nil:
		return fmt.Errorf("invalid duration: %q: %s", v, jsontype.DurationHint(v.(string)))
	case d < 0:
		return fmt.Errorf("%s is negative", d)
	}
	return nil
}

// deriveDNS fills in DNS settings, and returns warnings about TTLs without an effect.
func deriveDNS(d *DNS) (warnings []string) {
	d.AltDomain = strings.Trim(d.AltDomain, ".")
	d.ServiceTTL = map[string]time.Duration{}
	for _, name := range slices.Sorted(maps.Keys(d.TTLs)) {
		if err := checkDuration(d.TTLs[name]); err != nil {
			warnings = append(warnings, fmt.Sprintf("dns_config.service_ttl[%s] has no effect: %v", name, err))
			continue
		}
		d.ServiceTTL[strings.ToLower(name)], _ = time.ParseDuration(d.TTLs[name])
	}
	d.RandomRecursors = d.Strategy == "random"
	if d.UseCache && d.CacheMaxAge > 0 {
		d.MaxStale = min(d.MaxStale, d.CacheMaxAge)
	}
	for i, at := range d.Recursors {
		if _, _, err := net.SplitHostPort(at); err != nil {
			at = net.JoinHostPort(strings.Trim(at, "[]"), "53")
		}
		d.Recursors[i] = at
	}
	return warnings
}
