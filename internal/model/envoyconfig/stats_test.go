package envoyconfig

import (
	"maps"
	"regexp"
	"strings"
	"testing"
)

// tagsOf applies the patterns like Envoy: it returns the tags and the remaining name of a statistic.
func tagsOf(t *testing.T, name string) (tags map[string]string, rest string) {
	t.Helper()
	tags = map[string]string{}
	gone := make([]bool, len(name))
	list := sidecar().statsConfig(config{}).(object)["stats_tags"].([]any)
	for _, e := range list {
		tag := e.(object)
		pattern, ok := tag["regex"].(string)
		if !ok {
			continue
		}
		at := regexp.MustCompile(pattern).FindStringSubmatchIndex(name)
		if at == nil {
			continue
		}
		if last := at[len(at)-2:]; last[0] < last[1] { // an empty tag is omitted
			tags[tag["tag_name"].(string)] = name[last[0]:last[1]]
		}
		for i := at[2]; i < at[3]; i++ {
			gone[i] = true
		}
	}
	for i, c := range []byte(name) {
		if !gone[i] {
			rest += string(c)
		}
	}
	return tags, rest
}

// Envoy tries a pattern at every character before a match fails. With 200 upstreams this took 10 s of processor time at
// the start.
func TestStatsTags_NoFailedMatches(t *testing.T) {
	const place = "stock.default.dc1.internal.8c7f19b0-3d1e-4c6a-9a35-7f6f0c0c2a11.consul"
	names := map[string]string{
		"^cluster": "cluster." + place + ".upstream_cx_total",
		"^http":    "http.upstream.stock.default.default.dc1.downstream_cx_total",
		"^tcp":     "tcp.upstream.stock.default.default.dc1.downstream_cx_total",
	}
	for _, e := range sidecar().statsConfig(config{}).(object)["stats_tags"].([]any) {
		pattern, ok := e.(object)["regex"].(string)
		if !ok {
			continue
		}
		first, _, _ := strings.Cut(pattern, `\.`) // Envoy tries the pattern only for names with this prefix
		if name := names[first]; name == "" || !regexp.MustCompile(pattern).MatchString(name) {
			t.Errorf("%s does not match %q: %s", e.(object)["tag_name"], name, pattern)
		}
	}
}

func TestUnusedStats_ServiceNames(t *testing.T) {
	for _, service := range []string{"lb_zone_a", "lb_subsets_a", "assignment_a", "circuit_breakers.high.a", "a_local_origin_a", "consul"} {
		name := "cluster." + service + ".default.dc1.internal.8c7f19b0-3d1e-4c6a-9a35-7f6f0c0c2a11.consul.upstream_cx_total"
		for _, out := range unusedStats {
			if text := out.(object)["contains"].(string); strings.Contains(name, text) {
				t.Errorf("%s is left out for %q", name, text)
			}
		}
	}
}

// with adds the deprecated names of destination tags.
func with(tags map[string]string) map[string]string {
	all := maps.Clone(tags)
	for _, t := range destinationTags {
		if v, ok := tags["consul.destination."+t.name]; ok && t.deprecated {
			all["consul."+t.name] = v
		}
	}
	return all
}

func TestStatsTags(t *testing.T) {
	const td = "8c7f19b0-3d1e-4c6a-9a35-7f6f0c0c2a11"
	tests := []struct {
		name, stat, rest string
		tags             map[string]string
	}{
		{"a service", "cluster.stock.default.dc1.internal." + td + ".consul.upstream_cx_total", "cluster.upstream_cx_total", with(map[string]string{
			"consul.destination.service": "stock", "consul.destination.namespace": "default", "consul.destination.datacenter": "dc1",
			"consul.destination.routing_type": "internal", "consul.destination.trust_domain": td,
			"consul.destination.target": "stock.default.dc1", "consul.destination.full_target": "stock.default.dc1.internal." + td,
		})},
		{"a service with a dot", "cluster." + StatName("v1.stock") + ".default.dc1.internal." + td + ".consul.upstream_cx_total", "cluster.upstream_cx_total", with(map[string]string{
			"consul.destination.service": "v1+stock", "consul.destination.namespace": "default", "consul.destination.datacenter": "dc1",
			"consul.destination.routing_type": "internal", "consul.destination.trust_domain": td,
			"consul.destination.target": "v1+stock.default.dc1", "consul.destination.full_target": "v1+stock.default.dc1.internal." + td,
		})},
		{"a subset with a hash", "cluster.a1b2~v2.stock.default.dc1.internal." + td + ".consul.membership_healthy", "cluster.membership_healthy", with(map[string]string{
			"consul.destination.custom_hash": "a1b2", "consul.destination.service_subset": "v2",
			"consul.destination.service": "stock", "consul.destination.namespace": "default", "consul.destination.datacenter": "dc1",
			"consul.destination.routing_type": "internal", "consul.destination.trust_domain": td,
			"consul.destination.target": "a1b2~v2.stock.default.dc1", "consul.destination.full_target": "a1b2~v2.stock.default.dc1.internal." + td,
		})},
		{"another partition", "cluster.stock.team.ecs.dc1.internal-v1." + td + ".consul.upstream_rq_2xx", "cluster.upstream_rq_2xx", with(map[string]string{
			"consul.destination.service": "stock", "consul.destination.namespace": "team", "consul.destination.partition": "ecs",
			"consul.destination.datacenter": "dc1", "consul.destination.routing_type": "internal-v1", "consul.destination.trust_domain": td,
			"consul.destination.target": "stock.team.ecs.dc1", "consul.destination.full_target": "stock.team.ecs.dc1.internal-v1." + td,
		})},
		{"a subset in another partition", "cluster.v2.stock.team.ecs.dc1.internal-v1." + td + ".consul.x", "cluster.x", with(map[string]string{
			"consul.destination.service_subset": "v2", "consul.destination.service": "stock", "consul.destination.namespace": "team",
			"consul.destination.partition": "ecs", "consul.destination.datacenter": "dc1", "consul.destination.routing_type": "internal-v1",
			"consul.destination.trust_domain": td, "consul.destination.target": "v2.stock.team.ecs.dc1",
			"consul.destination.full_target": "v2.stock.team.ecs.dc1.internal-v1." + td,
		})},
		{"a peer", "cluster.stock.default.east.external." + td + ".consul.x", "cluster.x", with(map[string]string{
			"consul.destination.service": "stock", "consul.destination.namespace": "default", "consul.destination.peer": "east",
			"consul.destination.routing_type": "external", "consul.destination.trust_domain": td,
			"consul.destination.target": "stock.default.east", "consul.destination.full_target": "stock.default.east.external." + td,
		})},
		{"an upstream's listener", "tcp.upstream.stock.team.ecs.dc1.downstream_cx_total", "tcp.downstream_cx_total", map[string]string{
			"consul.upstream.service": "stock", "consul.upstream.namespace": "team", "consul.upstream.partition": "ecs", "consul.upstream.datacenter": "dc1",
		}},
		{"listener of a peer", "http.upstream_peered.stock.default.east.downstream_rq_2xx", "http.downstream_rq_2xx", map[string]string{
			"consul.upstream.service": "stock", "consul.upstream.namespace": "default", "consul.upstream.peer": "east",
		}},
		{"the application", "cluster.local_app.upstream_cx_total", "cluster.local_app.upstream_cx_total", map[string]string{}},
		{"the agent", "cluster.local_agent.upstream_rq_total", "cluster.local_agent.upstream_rq_total", map[string]string{}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			tags, rest := tagsOf(t, tc.stat)
			if !maps.Equal(tags, tc.tags) || rest != tc.rest {
				t.Errorf("left %q of\n%s\ngot  %v\nwant %v", rest, tc.stat, tags, tc.tags)
			}
		})
	}
}
