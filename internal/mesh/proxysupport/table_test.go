package proxysupport

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

var update = flag.Bool("update", false, "rewrite the reference page")

func TestTable_HasEveryField(t *testing.T) {
	var check func(place Place, n *node, of reflect.Type)
	check = func(place Place, n *node, of reflect.Type) {
		for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice || of.Kind() == reflect.Map {
			of = of.Elem()
		}
		if of.Kind() != reflect.Struct || of.PkgPath() == "time" || n.row != nil && (n.row.Needs != 0 || n.row.Only != "") {
			return
		}
		for f := range of.Fields() {
			name := f.Name
			if key := f.Tag.Get("mapstructure"); key != "" {
				name = key
			}
			switch child := n.children[fold(name)]; {
			case name == "Upstreams" || name == "UpstreamConfig":
			case name == ",squash":
				check(place, n, f.Type)
			case child == nil:
				t.Errorf("%s: %s has no row, and is reported as unsupported", place, n.pathOf(name))
			default:
				check(place, child, f.Type)
			}
		}
	}
	for place, values := range map[Place][]any{
		InProxy: {
			catalog.Proxy{}, configentry.ServiceDefaults{}, configentry.ProxyDefaults{}, struct{ Config envoyconfig.Settings }{},
		},
		InUpstream:           {catalog.Upstream{}, configentry.UpstreamConfig{}, struct{ Config envoyconfig.UpstreamSettings }{}},
		"mesh":               {configentry.Mesh{}},
		"service-resolver":   {configentry.ServiceResolver{}},
		"service-splitter":   {configentry.ServiceSplitter{}},
		"service-router":     {configentry.ServiceRouter{}},
		"service-intentions": {configentry.ServiceIntentions{}},
	} {
		for _, value := range values {
			check(place, trees()[place], reflect.TypeOf(value))
		}
	}
}

func TestTable_HasEveryKind(t *testing.T) {
	others := fields(`service-defaults proxy-defaults exported-services sameness-group jwt-provider terminating-gateway ingress-gateway
		api-gateway http-route tcp-route inline-certificate file-system-certificate service-alarm`)
	for _, kind := range configentry.Kinds() {
		if Table[Place(kind)] == nil && !slices.Contains(others, string(kind)) {
			t.Errorf("%s has no rows: add them if sidecars apply it", kind)
		}
	}
}

func TestTable_AgreesWithUnusedKeys(t *testing.T) {
	for _, n := range trees()[InProxy].children["config"].children {
		if unused := envoyconfig.UnusedKeys(map[string]any{strings.TrimPrefix(n.path, configPrefix): 1}); len(unused) > 0 {
			t.Errorf("%s has a row, but a write warns: %s", n.path, unused)
		}
	}
}

func TestOfProxy_LaterFieldsAndOddValues(t *testing.T) {
	got := NeedingEnvoy(OfProxy(struct {
		Later, Unset int
		MeshGateway  struct{ Later bool }
		Config       map[string]any
	}{
		Later: 1, MeshGateway: struct{ Later bool }{true},
		Config: map[string]any{"BindPort": 1, "rate_limits": nil, "mutual_tls_mode": []any{nil}, "local_idle_timeout_ms": 0.0, "typo": nil},
	}))
	if want := fields("Config.mutual_tls_mode Config.typo Later MeshGateway.Later"); !slices.Equal(got, want) {
		t.Errorf("NeedingEnvoy() = %q, want %q", got, want)
	}
}

func TestManual_ReasonsForEnvoy(t *testing.T) {
	page, err := os.ReadFile("../../../docs/mesh/proxies.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(page), "| Envoy runs in |\n| --- | --- | --- |\n")
	if !found {
		t.Fatal("the page has no table of reasons for Envoy")
	}
	table, _, _ = strings.Cut(table, "\n\n")
	rows := slices.Concat(slices.Collect(maps.Values(Table))...)
	for line := range strings.Lines(table) {
		cells := strings.Split(line, "|")
		side := Side(strings.TrimSpace(cells[3]))
		for path := range strings.SplitSeq(cells[2], ",") {
			path = strings.Trim(path, " `")
			if !slices.ContainsFunc(rows, func(r Row) bool { return slices.Contains(r.Paths, path) && r.Needs&Envoy != 0 && r.Side == side }) {
				t.Errorf("the manual says that %s needs Envoy on the side %q, but no row does", path, side)
			}
		}
	}
}

const referenceHead = `# What each proxy applies

<!-- Generated from internal/mesh/proxysupport/table.go by "make docs". -->

Look up here whether a setting [needs Envoy](../mesh/proxies.md), and on which side of a call. "With HTTP" means that the called service
needs the protocol http, http2 or grpc. "Others" are the servers, gateways and the sidecar container. A setting that is not listed has no
effect on a sidecar. A proxy that cannot check the conditions of an intention denies the call.
`

func TestReference(t *testing.T) {
	titles := map[Place]string{
		InProxy:    "service-defaults, proxy-defaults, and Proxy in a registration",
		InUpstream: "UpstreamConfig in service-defaults, and upstreams in a registration",
	}
	cell := func(row Row, proxy Needs) string {
		switch {
		case row.Needs&^proxy == 0:
			return "yes"
		case row.Needs&^proxy == HTTP:
			return "with HTTP"
		}
		return "no"
	}
	var page strings.Builder
	page.WriteString(referenceHead)
	for _, place := range slices.Sorted(maps.Keys(Table)) {
		title, ok := titles[place]
		if !ok {
			title = string(place)
		}
		fmt.Fprintf(&page, "\n## %s\n\n| settings | side | built-in proxy | Envoy |\n| --- | --- | --- | --- |\n", title)
		for _, row := range Table[place] {
			names := "`" + strings.Join(row.Paths, "`, `") + "`"
			if row.Only != "" {
				names += " (only in the " + string(row.Only) + ")"
			}
			if row.Anyway {
				fmt.Fprintf(&page, "| %s | | yes, or does so anyway | yes, or does so anyway |\n", names)
			} else {
				fmt.Fprintf(&page, "| %s | %s | %s | %s |\n", names, row.Side, cell(row, BuiltIn), cell(row, Envoy))
			}
		}
	}

	const path = "../../../docs/reference/proxy-support.md"
	if *update {
		if err := os.WriteFile(path, []byte(page.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != page.String() {
		t.Errorf("%s is out of date (%v): run make docs", path, err)
	}
}
