//go:build ci || release

package integration

import (
	"encoding/base64"
	"strings"
)

// The random input of TestEnvoy_ExplainMatchesRequests. It has few names, so that requests often match the entries.

var (
	routedPaths    = []string{"/", "/v1", "/v1/", "/v1/admin", "/admin", "/pub", "/pub/"}
	routedRewrites = []string{"/", "/v1", "/v1/", "/admin", "/pub/", "/v1//", "/pub/..", "/v1%2F", "/pub/.", "/v1?q=1&r=", `/a\1$1/`, "/a#"}
	routedPatterns = []string{"/v1/.*", "/[a-z]+", ".*admin", "/v1/[^/]+", ".*%2[fF].*"}
	routedHeaders  = []string{"x-team", "X-Team", "x_role", "accept"}
	routedValues   = []string{"core", "Core", "ops", "core,ops", "50%"}
)

// unusedKeys returns a key set that no request has a token of.
func unusedKeys() string {
	return base64.StdEncoding.EncodeToString([]byte(`{"keys":[{"kty":"oct","alg":"HS256","k":"` + strings.Repeat("A", 43) + `"}]}`))
}

func (m *routedMesh) pick(choices ...string) string { return choices[m.random.IntN(len(choices))] }

func (m *routedMesh) oneIn(n int) bool { return m.random.IntN(n) == 0 }

// several returns least to most results of draw.
func (m *routedMesh) several(least, most int, draw func() object) []object {
	all := []object{}
	for range least + m.random.IntN(most-least+1) {
		all = append(all, draw())
	}
	return all
}

func (m *routedMesh) drawMesh() object {
	slashes := m.pick("", "KEEP_UNCHANGED", "REJECT_REQUEST", "UNESCAPE_AND_REDIRECT", "UNESCAPE_AND_FORWARD", "UNESCAPE_AND_FORWARD")
	return object{"Kind": "mesh", "HTTP": object{"Incoming": object{"RequestNormalization": object{
		"InsecureDisablePathNormalization": m.oneIn(4),
		"MergeSlashes":                     m.oneIn(2),
		"PathWithEscapedSlashesAction":     slashes,
		"HeadersWithUnderscoresAction":     m.pick("", "ALLOW", "REJECT_REQUEST", "DROP_HEADER"),
	}}}}
}

// writeEntries replaces the routers, splitters, intentions and routes of the gateways.
func (m *routedMesh) writeEntries() {
	var exposed []object
	for _, name := range routedNames {
		m.writeEntry(object{"Kind": "service-router", "Name": name, "Routes": m.several(0, 3, m.drawRoute)})
		exposed = append(exposed, object{"Name": name, "Hosts": []string{name + ".example"}, "RequestHeaders": m.drawModifier()})
	}
	m.writeEntry(m.drawSplitter("a", "b"))
	m.writeEntry(m.drawSplitter("b", "b"))
	for _, name := range []string{"a", "b"} {
		sources := []object{m.drawSource("*"), m.drawSource(m.pick("web", "front", "door"))}
		m.writeEntry(object{"Kind": "service-intentions", "Name": name, "Sources": sources})
	}
	m.writeEntry(object{"Kind": "ingress-gateway", "Name": "front", "Listeners": []object{
		{"Port": m.ports["front"], "Protocol": "http", "Services": exposed},
	}})
	m.writeEntry(object{"Kind": "http-route", "Name": "all", "Parents": []object{{"Name": "door"}}, "Rules": m.several(2, 5, m.drawRule)})
}

func (m *routedMesh) drawSplitter(name, other string) object {
	splits := []object{{"Weight": 100, "RequestHeaders": m.drawModifier()}}
	if other != name && m.oneIn(2) {
		weight := 50 * m.random.IntN(3)
		splits[0]["Weight"] = weight
		splits = append(splits, object{"Weight": 100 - weight, "Service": other, "RequestHeaders": m.drawModifier()})
	}
	return object{"Kind": "service-splitter", "Name": name, "Splits": splits}
}

func (m *routedMesh) drawModifier() object {
	modifier := object{}
	if m.oneIn(6) {
		modifier["Set"] = object{m.pick(routedHeaders...): m.pick(m.pick(routedValues...), "", "50%%")}
	}
	if m.recent && m.oneIn(6) { // older releases join repeated headers before they match them
		modifier["Add"] = object{m.pick(routedHeaders...): m.pick(routedValues...)}
	}
	if m.oneIn(8) {
		modifier["Remove"] = []string{m.pick(routedHeaders...)}
	}
	return modifier
}

// drawMatch returns the conditions of a route or a permission. comparisons are the fields that a header can have.
func (m *routedMesh) drawMatch(comparisons ...string) object {
	match := object{m.pick("PathPrefix", "PathPrefix", "PathPrefix", "PathExact"): m.pick(routedPaths...)}
	if m.oneIn(6) {
		match = object{"PathRegex": m.pick(routedPatterns...)}
	}
	if m.oneIn(6) {
		match["Methods"] = []string{m.pick("GET", "POST")}
	}
	if m.oneIn(3) {
		header := object{"Name": m.pick(routedHeaders...), "Invert": m.oneIn(3)}
		switch comparison := m.pick(comparisons...); comparison {
		case "Present":
			header[comparison] = true
		case "Regex":
			header[comparison] = m.pick("[a-z]+", ".*", ".*,.*")
		default:
			header[comparison] = m.pick(routedValues...)
		}
		match["Header"] = []object{header}
	}
	return match
}

func (m *routedMesh) drawRoute() object {
	match := m.drawMatch("Present", "Exact", "Prefix", "Suffix", "Regex")
	match["CaseInsensitive"] = m.oneIn(4)
	if m.oneIn(5) {
		parameters := []object{{"Present": true}, {"Exact": "1"}, {"Exact": "a%20b"}, {"Regex": "[0-9]*"}}
		parameter := parameters[m.random.IntN(len(parameters))]
		parameter["Name"] = "q"
		match["QueryParam"] = []object{parameter}
	}
	destination := object{"Service": m.pick(routedNames...), "RequestHeaders": m.drawModifier()}
	if match["PathRegex"] == nil && !m.oneIn(3) {
		destination["PrefixRewrite"] = m.pick(routedRewrites...)
	}
	return object{"Match": object{"HTTP": match}, "Destination": destination}
}

func (m *routedMesh) drawSource(name string) object {
	if m.oneIn(6) {
		return object{"Name": name, "Action": m.pick("allow", "allow", "deny")}
	}
	permissions := m.several(1, 3, func() object {
		match := m.drawMatch("Present", "Exact", "Prefix", "Suffix", "Contains", "Regex")
		if headers, _ := match["Header"].([]object); len(headers) > 0 && headers[0]["Present"] == nil && headers[0]["Regex"] == nil {
			headers[0]["IgnoreCase"] = m.oneIn(3)
		}
		if m.oneIn(10) {
			match = object{"Header": []object{{"Name": m.pick("host", ":authority", ":path", ":method"), "Regex": "a.*|.*q=1|POST"}}}
		}
		p := object{"Action": m.pick("allow", "deny", "deny"), "HTTP": match}
		if p["Action"] == "allow" && m.oneIn(5) {
			p["JWT"] = object{"Providers": []object{{"Name": "staff"}}}
		}
		return p
	})
	if !m.oneIn(4) {
		permissions = append(permissions, object{"Action": "allow", "HTTP": object{"PathPrefix": "/"}})
	}
	return object{"Name": name, "Permissions": permissions}
}

// drawRule returns a rule of an http-route.
func (m *routedMesh) drawRule() object {
	filters := object{"Headers": []object{m.drawModifier()}}
	match := object{"Path": object{"Match": m.pick("prefix", "prefix", "prefix", "exact"), "Value": m.pick(routedPaths...)}}
	if m.oneIn(8) {
		match["Path"] = object{"Match": "regex", "Value": m.pick(routedPatterns...)}
	} else if m.oneIn(2) {
		filters["URLRewrite"] = object{"Path": m.pick(routedRewrites...)}
	}
	if m.oneIn(8) {
		match["Method"] = m.pick("GET", "POST")
	}
	if m.oneIn(6) {
		match["Headers"] = []object{{
			"Match": m.pick("exact", "prefix", "present"), "Name": m.pick(routedHeaders...), "Value": m.pick(routedValues...), "Invert": m.oneIn(3),
		}}
	}
	if m.oneIn(8) {
		match["Query"] = []object{{"Match": "exact", "Name": "q", "Value": "1"}}
	}
	if m.oneIn(6) {
		filters["JWT"] = object{"Providers": []object{{"Name": "staff"}}}
	}
	var services []object
	for _, i := range m.random.Perm(len(routedNames))[:1+m.random.IntN(5)/4] {
		services = append(services, object{"Name": routedNames[i], "Filters": object{"Headers": []object{m.drawModifier()}}})
	}
	return object{"Matches": []object{match}, "Filters": filters, "Services": services}
}

func (m *routedMesh) drawRequest() routedRequest {
	r := routedRequest{source: m.pick("web", "front", "door"), destination: m.pick(routedNames...), target: m.drawTarget()}
	r.method = m.pick("GET", "GET", "POST")
	if m.recent && m.oneIn(8) {
		r.method = m.pick("get", "Post", "PURGE", "QUERY")
	}
	r.headers = []string{"Host:" + m.pick(r.destination, strings.ToUpper(r.destination)) + m.pick(".example", ".example:80")}
	for range m.random.IntN(3) {
		r.headers = append(r.headers, m.pick(routedHeaders...)+":"+m.pick(m.pick(routedValues...), m.pick(routedValues...), "core", ""))
		if !m.recent {
			break
		}
	}
	return r
}

func (m *routedMesh) drawTarget() string {
	plain := []string{"/", "/admin", "admin", "/v1", "/pub", "/x", "x", "/ADMIN"}
	unusual := []string{"//", "/..", "/.", "..", ".", "/%2e%2E", "%2f", "%2F", "%5c", `\`, "/%61dmin", ";a", "%zz", "%", "{", "%C3%bc", "%25"}
	if m.recent {
		unusual = append(unusual, "/..;", "/..;a=1", "/.;a", "/%2e.;", "/..%3b", "%%32%65", "%2%65", "%%32%66")
	}
	target := m.pick(m.pick(routedPaths...), m.pick(routedPaths...), m.pick(routedPaths...), "/V1", "/")
	for range m.random.IntN(4) {
		target += m.pick(m.pick(plain...), m.pick(unusual...))
	}
	if !m.recent { // the pieces can also form a dot segment with a parameter, which older releases keep
		target = strings.NewReplacer(".;", ".", "%2E;", "%2E").Replace(target)
	}
	if m.oneIn(4) {
		target += m.pick("?q=1", "?q", "?q=", "?q=2&q=1", "?r=/../%2f//&q=1", "?q=%31", "?q=a%20b", "?Q=1", "?%71=1")
	}
	if m.oneIn(40) {
		target += m.pick("#a", "ü", "%00", " a")
	}
	return target
}
