package attentionapi_test

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestAttention_Gateways(t *testing.T) {
	w := apitest.NewWorld(t)
	a, entries := healthyAPI(w), apitest.WithEntries(w)
	set := func(format string, args ...any) { entries.Set(tenancy.Default, fmt.Sprintf(format, args...)) }
	expect := func(want string) {
		t.Helper()
		all, _, err := a.Attention(apitest.Ctx, w.Root, "default", operation.Read{})
		var got []string
		for _, c := range all {
			for _, i := range c.Items {
				got = append(got, string(i.Severity)+" "+i.What)
			}
		}
		if err != nil || len(got) != min(1, len(want)) || !strings.HasPrefix(strings.Join(got, ""), want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	certificate := func(from, until int) {
		template := x509.Certificate{NotBefore: w.Clock.AddDate(0, 0, from), NotAfter: w.Clock.AddDate(0, 0, until)}
		cert, key := testkit.PEM(t, testkit.Certificate(t, template, nil))
		set(`{"Kind":"inline-certificate","Name":"shop","Certificate":%q,"PrivateKey":%q}`, cert, key)
	}
	const route = `{"Kind":"http-route","Name":"r","Parents":[{"Kind":"api-gateway","Name":"door","SectionName":%q}],
		"Rules":[{"Services":[{"Name":%q}]}]}`
	set(`{"Kind":"service-defaults","Name":"orders","Protocol":"http"}`)
	set(`{"Kind":"api-gateway","Name":"door","Listeners":[
		{"Name":"tls","Port":443,"Protocol":"http","TLS":{"Certificates":[{"Kind":"inline-certificate","Name":"shop"}]}}]}`)
	expect("warning Listener tls of gateway door has no certificate")
	door := catalog.Service{ID: "door", Service: "door", Kind: catalog.KindAPIGateway, Scope: tenancy.Default}
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, Instance: &catalog.Instance{Service: door}})
	certificate(-2, -1)
	expect("error The gateway certificate shop has expired")
	certificate(1, 90)
	expect("error The gateway certificate shop is not valid yet")
	certificate(-1, 29)
	expect("warning The gateway certificate shop expires soon")
	past, soon, later := w.Clock.AddDate(0, 0, -1), w.Clock.AddDate(0, 0, 29), w.Clock.AddDate(0, 0, 90)
	const optional = "warning A CA certificate that some clients may need for the gateway certificate shop "
	for _, c := range []struct {
		expiries []time.Time // from the leaf to the root
		want     string
	}{
		{[]time.Time{later, past, later}, "error The gateway certificate shop has expired"},
		{[]time.Time{later, later, past, later}, optional + "has expired"},
		{[]time.Time{later, past}, optional + "has expired"},
		{[]time.Time{later, later, soon}, optional + "expires soon"},
		{[]time.Time{soon, later, past}, "warning The gateway certificate shop expires soon"},
	} {
		chain, key := testkit.Chain(t, c.expiries...)
		set(`{"Kind":"inline-certificate","Name":"shop","Certificate":%q,"PrivateKey":%q}`, chain, key)
		expect(c.want)
	}
	certificate(-1, 31)
	set(route, "tls", "orders")
	expect("")
	x, _, err := a.Expirations(apitest.Ctx, w.Root, "default", operation.Read{})
	if err != nil || x.Next[0].What != "gateway certificate shop" {
		t.Errorf("expirations: %+v, %v", x, err)
	}
	set(route, "old", "orders")
	expect(`error http-route/r is not bound to gateway door: the gateway has no listener "old"`)
	set(route, "tls", "other")
	expect("error http-route/r is not accepted: no service is registered as other; ")
	certificate(-2, -1)
	a.CanRead = func(acl.Caller, *configentry.Entry) bool { return false }
	expect("")
}
