//go:build ci || release

package reference

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/xdsserver"
	"github.com/lictor/lictor/test/support/refdoc"
	"github.com/lictor/lictor/test/support/tier"
)

// routePages are the pages of docs/reference/api, each with the words after /v1/ of its routes.
var routePages = []struct{ file, title, words string }{
	{"acl.md", "ACLs and logins", "acl internal/acl"},
	{"agent.md", "Agent, events and status", "agent event status /debug"},
	{"catalog.md", "Catalog, health and prepared queries", "catalog health coordinate query internal/service"},
	{"kv.md", "Keys, sessions and transactions", "kv session txn"},
	{"mesh.md", "Config entries, intentions and peering", "config connect discovery-chain peering exported-services imported-services"},
	{"cluster.md", "Operator, snapshots, namespaces and partitions", "operator snapshot namespace partition controller"},
}

func publicRoutes() []httpserver.Route { return httpserver.Public((&routes.All{}).Subjects()) }

func routeName(r httpserver.Route) string { return r.Method + " " + r.Path }

func TestReference_Routes(t *testing.T) {
	tier.In(t, "ci:long")
	var index refdoc.Page
	index.Block("# API")
	index.Block("Lictor serves [Consul's HTTP API](https://developer.hashicorp.com/consul/api-docs), with these " +
		"[differences](../differences.md), and adds routes of its own. These pages list every route with its permission.")
	pages := map[string]string{"grpc.md": grpcPage(), "extensions.md": extensionsPage(), "errors.md": errorsPage(t)}
	left := publicRoutes()
	for _, subject := range routePages {
		var page refdoc.Page
		page.Block("# API: %s", subject.title)
		page.Block("The [conventions](README.md#conventions) explain the columns. Linked routes do not exist in Consul.")
		page.Table("route", "served by", "permission", "operation")
		left = slices.DeleteFunc(left, func(r httpserver.Route) bool {
			belongs := slices.ContainsFunc(strings.Fields(subject.words), func(word string) bool {
				return strings.HasPrefix(strings.TrimPrefix(r.Path, "/v1/"), word)
			})
			if belongs {
				name := refdoc.Code(routeName(r))
				if e := findExtension(r); e != nil {
					name = "[" + name + "](extensions.md" + refdoc.Anchor(e.summary) + ")"
				}
				page.Row(name, r.Target.String(), refdoc.Text(r.Permission), r.Operation)
			}
			return belongs
		})
		pages[subject.file] = page.String()
		index.Item("[%s](%s)", subject.title, subject.file)
	}
	for _, r := range left {
		t.Errorf("%s is on no page: add it to routePages", routeName(r))
	}
	index.Item("[gRPC](grpc.md)")
	index.Item("[Errors and their reason codes](errors.md)")
	index.Item("[Routes that only Lictor has](extensions.md), and their [OpenAPI description](../openapi.json)")
	index.Block("%s", strings.TrimSpace(readFile(t, "testdata/pages/api.txt")))
	pages["README.md"] = index.String()
	refdoc.Check(t, "api", "the route tables and `test/reference`", pages)
}

// errorsPage lists the constants of type reason.Code with their comments.
func errorsPage(t *testing.T) string {
	var page refdoc.Page
	page.Block("# API: errors")
	page.Block("%s", strings.TrimSpace(readFile(t, "testdata/pages/errors.txt")))
	page.Table("code", "meaning")
	for _, file := range parseDir(t, "internal/model/reason") {
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok && fmt.Sprint(spec.Type) == "Code" {
				code, meaning := strings.Trim(spec.Values[0].(*ast.BasicLit).Value, `"`), commentText(spec.Comment)
				if meaning == "" {
					t.Errorf("the reason code %s has no comment", code)
				}
				page.Row(refdoc.Code(code), refdoc.Text(meaning))
			}
		}
	}
	return page.String()
}

func grpcPage() string {
	var page refdoc.Page
	page.Block("# API: gRPC")
	page.Block("Servers serve these methods on `ports.grpc` and `ports.grpc_tls`. Client agents serve only xDS, to their own proxies. " +
		"The token is in the metadata `x-consul-token`. Methods with the permission *token* accept any valid one; without a token " +
		"they work only if the anonymous token may write a service.")
	page.Table("method", "permission", "operation")
	own := []grpcserver.Method{grpcserver.PeeringMethod(nil)}
	for _, m := range slices.Concat((&xdsserver.API{}).Methods(), own, (&routes.All{}).Calls()) {
		page.Row(refdoc.Code(m.Method), refdoc.Text(m.Permission), m.Operation)
	}
	return page.String()
}

func extensionsPage() string {
	var page refdoc.Page
	page.Block("# API: routes that only Lictor has")
	page.Block("[openapi.json](../openapi.json) has their request and response schemas. The [conventions](README.md#conventions) apply.")
	for _, e := range extensions {
		page.Block("## %s", e.summary)
		page.Block("`%s %s`. %s", e.methods, e.path, e.description)
		for _, p := range e.query {
			name := "`?" + p.name + "`"
			if p.required {
				name += " (required)"
			}
			page.Item("%s: %s", name, p.description)
		}
	}
	return page.String()
}
