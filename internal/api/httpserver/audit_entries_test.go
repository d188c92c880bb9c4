//go:build ci || release

package httpserver_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

func TestAudit_LargeConfigTxn(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	w := routestest.NewWorld(t, tr.on)
	ops := []string{`{"Verb":"check","Index":0,"Entry":{"Kind":"mesh","Name":"mesh"}}`}
	for i := range 1000 {
		ops = append(ops, fmt.Sprintf(`{"Verb":"set","Entry":{"Kind":"service-defaults","Name":"s%d","Meta":{"a":"private"}}}`, i))
	}
	w.Must("PUT", "/v1/config-txn", "["+strings.Join(ops, ",")+"]", nil)
	w.Call("PUT", "/v1/config-txn", strings.Repeat("private", 10_000), routestest.AsManagement)
	body, err := json.Marshal(tr.pairs()[0].complete.Payload.Request.Body)
	if text := string(body); err != nil || !strings.Contains(text, `"entries":{"set service-defaults /":["s0","s1",`) ||
		!strings.Contains(text, `"s999"]}`) || strings.Contains(tr.out.String(), "private") {
		t.Errorf("the body in the audit log is %s, %v; want the names of the written entries, without Meta", body, err)
	}
}

func TestAudit_LargeKVTxn(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	w := routestest.NewWorld(t, tr.on)
	ops := []string{`{"KV":{"Verb":"check-not-exists","Key":"read"}}`, `{"KV":{"Verb":"delete","Key":"old","Namespace":"default"}}`}
	for i := range 64 {
		ops = append(ops, fmt.Sprintf(`{"KV":{"Verb":"set","Key":"k%d","Value":%q}}`, i, strings.Repeat("AAAA", 1000)))
	}
	w.Must("PUT", "/v1/txn", "["+strings.Join(ops, ",")+"]", nil)
	body, err := json.Marshal(tr.pairs()[0].complete.Payload.Request.Body)
	if text := string(body); err != nil || !strings.Contains(text, `"keys":{"delete /default":["old"],"set /":["k0","k1",`) ||
		!strings.Contains(text, `"k63"]}`) || strings.Contains(tr.out.String(), "AAAAAAAA") {
		t.Errorf("the body in the audit log is %s, %v; want the written keys, without values", body, err)
	}
}
