//go:build ci || release

package reference

import (
	"cmp"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/refdoc"
	"github.com/lictor/lictor/test/support/tier"
)

// guides are the pages of the manual that show how to use a kind.
var guides = map[configentry.Kind]string{
	configentry.KindAPIGateway:            "[gateways](../../mesh/gateways.md)",
	configentry.KindExportedServices:      "[peering](../../mesh/peering.md)",
	configentry.KindFileSystemCertificate: "[gateways](../../mesh/gateways.md)",
	configentry.KindHTTPRoute:             "[gateways](../../mesh/gateways.md)",
	configentry.KindIngressGateway:        "[gateways](../../mesh/gateways.md)",
	configentry.KindInlineCertificate:     "[gateways](../../mesh/gateways.md)",
	configentry.KindJWTProvider:           "[intentions](../../mesh/intentions.md)",
	configentry.KindMesh:                  "[proxies](../../mesh/proxies.md)",
	configentry.KindProxyDefaults:         "[the keys of `Config`](../../mesh/proxies.md#keys-of-config), and [names](../../ecs/names.md)",
	configentry.KindSamenessGroup:         "[sameness groups](../../mesh/peering.md#sameness-groups)",
	configentry.KindServiceAlarm:          "[alarms](../../operate/monitoring.md#declare-what-has-failed)",
	configentry.KindServiceDefaults:       "[proxy settings](../../mesh/proxies.md#keys-of-config)",
	configentry.KindServiceIntentions:     "[intentions](../../mesh/intentions.md)",
	configentry.KindServiceResolver:       "[routes](../../mesh/routes.md)",
	configentry.KindServiceRouter:         "[routes](../../mesh/routes.md)",
	configentry.KindServiceSplitter:       "[canary releases](../../mesh/canary.md)",
	configentry.KindTCPRoute:              "[gateways](../../mesh/gateways.md)",
	configentry.KindTerminatingGateway:    "[gateways](../../mesh/gateways.md)",
}

// permissions are those to read and to write an entry.
var permissions = map[configentry.Needs][2]string{
	configentry.NeedsMesh:       {"any token", "`mesh:write`"},
	configentry.NeedsMeshRead:   {"`mesh:read`", "`mesh:write`"},
	configentry.NeedsService:    {"`service:read`", "`service:write`"},
	configentry.NeedsIntentions: {"`intention:read`", "`intention:write`"},
	configentry.NeedsGateway:    {"`service:read`", "`mesh:write`"},
	configentry.NeedsRouting:    {"`service:read`", "`routing:write` or `operator:write`"},
}

// unsupportedObjects are described as a whole, by the field that has them.
var unsupportedObjects = map[reflect.Type]bool{
	reflect.TypeFor[configentry.ExternalFilter]():   true,
	reflect.TypeFor[configentry.JWKSCertProvider](): true,
}

func TestReference_ConfigEntries(t *testing.T) {
	tier.In(t, "ci:long")
	docs := newComments(t)
	var index refdoc.Page
	index.Block("# Config entries")
	index.Block("Config entries are the central configuration of the mesh. `consul config write` and `PUT /v1/config` write one; " +
		"[`lictor apply`](../../mesh/git.md) writes a directory of them in one transaction.")
	index.Table("kind", "purpose", "scope", "to read", "to write")
	pages := map[string]string{}
	for _, kind := range configentry.Kinds() {
		content := contentType(t, kind)
		about := strings.Replace(docs.of(content), content.Name(), refdoc.Code(string(kind)), 1)
		scope, needs := "partition", permissions[kind.Needs()]
		if kind.ScopeFor(tenancy.Scope{Namespace: "shop"}).Namespace == "shop" {
			scope = "namespace"
		}
		if guides[kind] == "" || needs[0] == "" {
			t.Errorf("%s is missing in guides or permissions", kind)
		}
		var page refdoc.Page
		page.Block("# %s", kind)
		page.Block("%s", refdoc.Text(about))
		page.Block("The entry belongs to a %s. Reading needs %s, writing %s. See also %s.", scope, needs[0], needs[1], guides[kind])
		page.Block("```hcl\n%s```", exampleText(t, kind))
		page.Block("## Fields")
		page.Block("In addition to the [common fields](README.md#common-fields):")
		describeObjects(&page, docs, content)
		pages[string(kind)+".md"] = page.String()

		purpose, _, _ := strings.Cut(strings.TrimPrefix(about, refdoc.Code(string(kind))+" "), ". ")
		index.Row("[`"+string(kind)+"`]("+string(kind)+".md)", purpose, scope, needs[0], needs[1])
	}
	index.Block("## Common fields")
	for _, name := range []string{"Kind", "Name", "Namespace", "Partition", "Meta", "CreateIndex", "ModifyIndex", "Hash"} {
		index.Item("`%s`: %s", name, docs.packages["internal/model/configentry"]["commonFields."+name])
	}
	index.Block("%s", strings.TrimSpace(readFile(t, "testdata/pages/config-entries.txt")))
	pages["README.md"] = index.String()
	refdoc.Check(t, "config-entries", "the comments in `internal/model/configentry`", pages)
}

// contentType returns the struct with the fields of a kind.
func contentType(t *testing.T, kind configentry.Kind) reflect.Type {
	t.Helper()
	entry := &configentry.Entry{Kind: kind}
	entry.View() // creates the content
	for _, value := range reflect.ValueOf(entry).Elem().Fields() {
		if value.Kind() == reflect.Pointer && !value.IsNil() {
			return value.Type().Elem()
		}
	}
	t.Fatalf("%s has no content", kind)
	return nil
}

// describeObjects lists the fields of root, and then those of each nested object, once, under its first path.
func describeObjects(page *refdoc.Page, docs *comments, root reflect.Type) {
	headings := map[reflect.Type]string{root: ""}
	var describe func(typ reflect.Type)
	describe = func(typ reflect.Type) {
		var nested []reflect.Type
		for _, f := range jsonFields(typ) {
			name, object := typeName(f.Type)
			if object != nil && !unsupportedObjects[object] {
				if headings[object] == "" {
					headings[object] = strings.TrimPrefix(headings[typ]+"."+f.key, ".")
					nested = append(nested, object)
				}
				name = "[" + name + "](" + refdoc.Anchor(headings[object]) + ")"
			}
			text := docs.of(f.owner, f.Name)
			if !strings.HasSuffix(text, ".") {
				docs.t.Errorf("%s.%s has no description: write a sentence above the field", f.owner, f.Name)
			}
			page.Item("`%s` (%s): %s", f.key, name, refdoc.Text(text))
		}
		for _, object := range nested {
			page.Block("### %s", headings[object])
			describe(object)
		}
	}
	describe(root)
}

// typeName returns the name of a type for users, and the struct that its values consist of, if any.
func typeName(typ reflect.Type) (name string, object reflect.Type) {
	switch typ = deref(typ); typ {
	case reflect.TypeFor[time.Duration](), reflect.TypeFor[jsontype.Duration]():
		return "duration", nil
	case reflect.TypeFor[time.Time]():
		return "time", nil
	case reflect.TypeFor[map[string]any]():
		return "map", nil
	}
	switch kind := typ.Kind(); kind {
	case reflect.Struct:
		return "object", typ
	case reflect.Slice:
		name, object = typeName(typ.Elem())
		return "list of " + name + "s", object
	case reflect.Map:
		name, object = typeName(typ.Elem())
		if elements, isList := strings.CutPrefix(name, "list of "); isList {
			return "map of lists of " + elements, object
		}
		return "map of " + name + "s", object
	case reflect.Float32, reflect.Float64:
		return "number", nil
	default:
		return kind.String(), nil
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Clean(path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func exampleText(t *testing.T, kind configentry.Kind) string {
	t.Helper()
	return readFile(t, "testdata/entries/"+string(kind)+".hcl")
}

// example returns the example of a kind as consul config write reads it, with a real certificate and key for the
// abbreviated ones.
func example(t *testing.T, kind configentry.Kind) map[string]any {
	t.Helper()
	authority, err := ca.NewAgentCA(time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer(
		`"-----BEGIN CERTIFICATE-----\n…"`, strconv.Quote(string(authority.Cert)),
		`"-----BEGIN PRIVATE KEY-----\n…"`, strconv.Quote(authority.Key.Reveal()),
	).Replace(exampleText(t, kind))
	tree, err := strict.File([]byte(text))
	if err != nil {
		t.Fatalf("the example of %s: %v", kind, err)
	}
	object, _ := strict.Plain(tree).(map[string]any)
	return object
}

// TestServer_MatchesReference also writes the examples to a server.
func TestExamples_ValidWithoutWarnings(t *testing.T) {
	tier.In(t, "ci:long")
	for _, kind := range configentry.Kinds() {
		entry, err := configentry.Decode(example(t, kind))
		if err != nil {
			t.Fatalf("the example of %s: %v", kind, err)
		}
		entry.Scope = tenancy.Scope{Partition: tenancy.DefaultName, Namespace: cmp.Or(entry.Namespace, tenancy.DefaultName)}
		if err := entry.Normalize(); err != nil || entry.Kind != kind || len(configentry.Warnings(entry)) > 0 {
			t.Errorf("the example of %s: kind %s, error %v, warnings %q", kind, entry.Kind, err, configentry.Warnings(entry))
		}
	}
}
