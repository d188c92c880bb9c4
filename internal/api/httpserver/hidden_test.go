//go:build ci || release

package httpserver_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/test/support/tier"
)

// Hidden and missing objects have the same response, including headers.
func TestAttack_HiddenAndMissingObjects(t *testing.T) {
	tier.In(t, "ci:long")
	c := newFixture(t, "")
	for _, later := range [][2]string{ // so that no object is the last of its kind
		{"/v1/catalog/register", `{"Node":"later","Address":"10.0.0.9","Service":{"Service":"later","Connect":{"Native":true}},"Check":{"CheckID":"later"}}`},
		{"/v1/catalog/deregister", `{"Node":"later","ServiceID":"later"}`},
		{"/v1/session/create", `{"Node":"later","Checks":[]}`},
		{"/v1/config", `{"Kind":"service-defaults","Name":"later"}`},
		{"/v1/connect/intentions/exact?source=db&destination=later", `{"Action":"allow"}`},
		{"/v1/coordinate/update", `{"Node":"later","Coord":{"Vec":[0,0,0,0,0,0,0,0]}}`},
		{"/v1/kv/later", "x"},
	} {
		c.Must("PUT", later[0], later[1], nil)
	}
	ask := func(row *httpserver.Route, path, query, token string) string {
		rec := c.Call(row.Method, path+"?"+query, "{}", "X-Consul-Token: "+token)
		last := path[strings.LastIndexByte(path, '/')+1:]
		h := rec.Header()
		return strings.ReplaceAll(fmt.Sprint(rec.Code, rec.Body, h["X-Consul-Index"], h["X-Consul-Results-Filtered-By-Acls"], h["X-Consul-Contenthash"]), `"`+last+`"`, "it")
	}
	for row, e := range expected(t) {
		if row.Method != http.MethodGet || !strings.Contains(row.Path, "{") || strings.HasPrefix(row.Path, "/internal/") || !row.NeedsPermissionCheck() {
			continue
		}
		for _, query := range []string{e.query, "recurse"} {
			for _, token := range []string{"", c.secrets[unrelated], c.secrets[otherNamespace], c.secrets[otherPartition]} {
				query := "ns=default&partition=default&" + query
				path := strings.Replace(row.Path, "{entry_kind}", "service-defaults", 1)
				if there, not := ask(row, c.path.Replace(path), query, token), ask(row, routestest.Parts.Replace(path), query, token); there != not {
					t.Errorf("%s?%s with %q: where it is\n%s\nand where not\n%s", row.Path, query, token, there, not)
				}
			}
		}
	}
}
