package configapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestConfigTxn_HTTP(t *testing.T) {
	const set = `{"Verb":"set","Entry":{"Kind":"service-defaults","Name":"web"}}`
	w := routestest.NewWorld(t)
	for _, c := range []struct{ name, query, ops, want string }{
		{"nothing", "", "", "200 {}$"},
		{"dry run", "?dry-run", set, "200 {}$"},
		{"unknown verb", "", set + `,{"Verb":"get","Entry":{"Kind":"mesh"}}`, `409 {"Errors":[{"OpIndex":1,"What":"unknown Verb`},
		{"no entry", "", `{"Verb":"set"}`, "400 operation 0: Payload does not contain a kind"},
		{"entry twice", "", set + "," + set,
			`409 {"Errors":[{"OpIndex":1,"What":"an earlier operation of this transaction names the same config entry: ` +
				`include each entry only once"}]}$`},
		{"check without index", "", `{"Verb":"check","Entry":{"Kind":"mesh","Name":"mesh"}}`, `409 {"Errors":[{"OpIndex":0,"What":"Index is`},
		{"failed check", "", set + `,{"Verb":"check","Index":1,"Entry":{"Kind":"mesh","Name":"mesh"}}`,
			`409 {"Errors":[{"OpIndex":1,"What":"the object has changed since it was read","Changed":true}]}$`},
		{"invalid chain", "?dry-run", set + `,{"Verb":"set","Entry":{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100}]}}`,
			`409 {"Errors":[{"OpIndex":1,"What":"discovery chain`},
		{"too many", "", strings.Repeat(set+",", 10_000) + set, "400 the transaction has 10001 operations"},
		{"one entry too large", "", `{"Verb":"set","Entry":{"Kind":"proxy-defaults","Name":"global","Config":{"a":"` +
			strings.Repeat("a", 512<<10) + `"}}}`, "400 operation 0: the entry is larger than 512 KiB"},
		{"too large", "", strings.Repeat(" ", 4<<20), "413 "},
	} {
		rec := w.Call("PUT", "/v1/config-txn"+c.query, "["+c.ops+"]", routestest.AsManagement)
		if got := fmt.Sprint(rec.Code, " ", strings.TrimSpace(rec.Body.String())); !routestest.MatchesResponse(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
		if rec := w.Call("GET", "/v1/config/service-defaults/web", "", routestest.AsManagement); rec.Code != 404 {
			t.Fatalf("%s: the entry was written", c.name)
		}
	}
	if rec := w.Call("PUT", "/v1/config-txn?dry-run", `[{"Verb":"set","Entry":{"Kind":"mesh"}}]`); rec.Code != 403 {
		t.Errorf("a dry run without a token has the status %d, want 403", rec.Code)
	}
}
