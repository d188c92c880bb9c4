package envoyconfig

import "strings"

// Envoy names the statistics of a cluster after the cluster, whose name is its SNI:
//
//	[<hash>~][<subset>.]<service>.<namespace>.<datacenter>.internal.<trust domain>
//	[<hash>~][<subset>.]<service>.<namespace>.<partition>.<datacenter>.internal-v1.<trust domain>
//	[<hash>~][<subset>.]<service>.<namespace>[.<partition>].<peer>.external.<trust domain>
//
// A tag is a pattern: the first group is removed from the statistic's name, and the last group is the tag's value. At
// its start, Envoy compares each statistic with every pattern that begins with the same word. A failed match takes
// several times longer than a successful one. So the patterns match all upstreams, with an empty value for missing
// parts.
const (
	clusterPrefix = `^cluster\.`
	hash          = `(?:[^.~]+~)?`
	subset        = `(?:[^.]+\.)??`
	part          = `[^.]+\.`
	value         = `([^.]+)\.`
	// scopeSuffix follows service and namespace.
	scopeSuffix = part + `(?:internal\.|external\.|` + part + `(?:internal-v1|external)\.)`
	// trustDomain is a UUID. The tag full_target removes everything before it.
	trustDomain = `.{36})\.consul\.`
)

// destinationTags identify the destination of a cluster. Deprecated tags also exist with another prefix; they have no
// partition or peer.
var destinationTags = []struct {
	name, pattern string
	deprecated    bool
}{
	{"custom_hash", clusterPrefix + `(?:([0-9a-f]+)~)?`, true},
	{"service_subset", clusterPrefix + hash + `(?:` + value + `)??` + part + part + scopeSuffix, true},
	{"service", clusterPrefix + hash + subset + value + part + scopeSuffix, true},
	{"namespace", clusterPrefix + subset + part + value + scopeSuffix, true},
	{"partition", clusterPrefix + subset + part + part + `(?:` + part + `(?:in|ex)ternal\.|` + value + part + `(?:internal-v1|external)\.)`, false},
	{"datacenter", clusterPrefix + `(?:` + part + `){2,4}?` + value + `internal`, true},
	{"peer", clusterPrefix + `(?:` + part + `){2,4}?(?:` + value + `external|` + part + `internal)`, false},
	{"routing_type", clusterPrefix + `(?:` + part + `){3,5}?(internal-v1|internal|external)\.`, true},
	{"trust_domain", clusterPrefix + `(?:` + part + `){4,6}?(` + trustDomain, true},
	{"target", clusterPrefix + `([^.]+(?:\.[^.]+){2,4}?)\.(?:internal|external)`, true},
	{"full_target", clusterPrefix + `(([^.]+(?:\.[^.]+){3,5}?\.` + trustDomain + `)`, true},
}

// upstreamTags identify the upstream of a listener, from the part of the statistic's name after the protocol:
// upstream.<service>.<namespace>.<partition>.<datacenter> and upstream_peered.<service>.<namespace>.<peer>.
var upstreamTags = []struct{ name, pattern string }{
	{"service", `(upstream(?:_peered)?\.` + value + `)`},
	{"datacenter", `upstream\.` + part + part + part + `(` + value + `)`},
	{"peer", `upstream(?:_peered\.` + part + part + `(` + value + `)|\.)`},
	{"namespace", `upstream(?:_peered)?\.` + part + `(` + value + `)`},
	{"partition", `upstream\.` + part + part + `(` + value + `)`},
}

// StatName returns a service name for use in the names of statistics, where dots separate parts. Dots are replaced
// by plus signs, which do not occur in service names.
func StatName(name string) string { return strings.ReplaceAll(name, ".", "+") }

// ServiceFromStat is the inverse of StatName.
func ServiceFromStat(part string) string { return strings.ReplaceAll(part, "+", ".") }

// statsConfig returns the patterns for tags, and the excluded statistics.
func (b Bootstrap) statsConfig(c config) any {
	if c.statsConfig != nil {
		return c.statsConfig
	}
	var tags []any
	pattern := func(name, regex string) { tags = append(tags, object{"tag_name": name, "regex": regex}) }
	for _, t := range destinationTags {
		pattern("consul.destination."+t.name, t.pattern)
	}
	for _, t := range upstreamTags {
		for _, protocol := range []string{"http", "tcp"} {
			pattern("consul.upstream."+t.name, `^`+protocol+`\.`+t.pattern)
		}
	}
	for _, t := range destinationTags {
		if t.deprecated && b.DeprecatedTags {
			pattern("consul."+t.name, t.pattern)
		}
	}
	tags = append(tags,
		fixedTag("local_cluster", b.Cluster),
		fixedTag("consul.source.service", b.Cluster),
		fixedTag("consul.source.namespace", orDefault(b.Namespace, "default")),
		fixedTag("consul.source.partition", orDefault(b.Partition, "default")),
		fixedTag("consul.source.datacenter", b.Datacenter),
	)
	return object{
		"stats_tags": append(tags, c.tags...), "use_all_default_tags": true,
		"stats_matcher": object{"exclusion_list": object{"patterns": unusedStats}},
	}
}

// unusedStats excludes statistics of unused features, half of all statistics of an idle upstream: zone aware routing,
// subsets of endpoints, high priority requests, stale endpoints, ejection by the rate of failed connections, and OCSP
// stapling. The patterns include the end of the cluster name, so that service names cannot match.
var unusedStats = []any{
	object{"contains": ".consul.lb_zone_"}, object{"contains": ".consul.lb_subsets_"}, object{"contains": ".consul.circuit_breakers.high."},
	object{"contains": ".consul.assignment_"}, object{"contains": ".consul.ssl.ocsp_staple_"},
	object{"contains": ".consul.outlier_detection.ejections_detected_local_origin_"},
	object{"contains": ".consul.outlier_detection.ejections_enforced_local_origin_"},
}

func fixedTag(name, value string) object { return object{"tag_name": name, "fixed_value": value} }
