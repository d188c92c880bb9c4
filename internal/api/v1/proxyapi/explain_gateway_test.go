package proxyapi_test

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// expect checks the answer, which is yes, no or unknown, for a request to orders without a method.
func (w *proxied) expect(from, host, path, answer, reason string) {
	w.T.Helper()
	x, _, err := w.api.Explain(apitest.Ctx, w.Root, proxyapi.Explain{
		Source: configentry.Service{Name: from, Scope: tenancy.Default}, Destination: configentry.Service{Name: "orders", Scope: tenancy.Default},
		Request: configentry.Request{Path: path, Header: map[string]string{"host": host}},
	})
	if err != nil {
		w.T.Fatal(err)
	}
	if x.Arrives != (answer == "yes") || x.Unknown != (answer == "unknown") || !strings.Contains(x.Reason, reason) {
		w.T.Errorf("%s %s%s: arrives %v, unknown %v: %s; want %s: %s", from, host, path, x.Arrives, x.Unknown, x.Reason, answer, reason)
	}
}

func withOrders(t *testing.T, protocol, denied string) *proxied {
	w := newProxied(t)
	w.catalog.Sidecar("n1", "10.0.0.1", "orders", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"`+protocol+`"}}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"orders","Sources":[{"Name":"*","Permissions":[
		{"Action":"deny","HTTP":`+denied+`},{"Action":"allow","HTTP":{"PathPrefix":"/"}}]}]}`)
	return w
}

func TestExplain_DefaultMethod(t *testing.T) {
	withOrders(t, "grpc", `{"Methods":["POST"]}`).expect("web", "", "/p.Pay/Do", "no", "rule 1")
	withOrders(t, "http", `{"Methods":["GET"]}`).expect("web", "", "/", "no", "rule 1")
}

func TestExplain_ChangedHeader(t *testing.T) {
	w := withOrders(t, "http", `{"Header":[{"Name":"x-edge","Present":true}]}`)
	w.Set(tenancy.Default, `{"Kind":"service-router","Name":"orders","Routes":[{"Match":{"HTTP":{"PathPrefix":"/a"}},
		"Destination":{"RequestHeaders":{"Set":{"X-Edge":"1"}}}},
		{"Match":{"HTTP":{"PathPrefix":"/c"}},"Destination":{"RequestHeaders":{"Set":{"X-Edge":"%HOSTNAME%"}}}},
		{"Match":{"HTTP":{"PathPrefix":"/d","Header":[{"Name":"x-request-id","Suffix":"1"}]}},"Destination":{"Service":"other"}}]}`)
	w.expect("web", "", "/a", "no", "rule 1 (header x-edge) denies")
	w.expect("web", "", "/b", "yes", "")
	w.expect("web", "", "/c", "unknown", "x-edge")
	w.expect("web", "", "/d", "unknown", "x-request-id")
	w.Set(tenancy.Default, `{"Kind":"service-splitter","Name":"orders","Splits":[{"Weight":100,"RequestHeaders":{"Add":{"X-Edge":"1"}}}]}`)
	w.expect("web", "", "/b", "no", "rule 1 (header x-edge) denies")
}

func TestExplain_IngressGateway(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	expose := func(services string) {
		w.Set(tenancy.Default, `{"Kind":"ingress-gateway","Name":"front","Listeners":[{"Port":80,"Protocol":"http","Services":[`+services+`]}]}`)
	}
	expose(`{"Name":"orders","Hosts":["*.example"]},{"Name":"pay","Hosts":["pay.example"]}`)
	w.expect("front", "Shop.example:80", "/", "yes", "port 80")
	w.expect("front", "", "/", "yes", "host *.example")
	w.expect("front", "shop.test", "/", "no", "does not select")
	w.expect("front", "pay.example", "/", "no", "does not select")
	expose(`{"Name":"orders"}`)
	w.expect("front", "orders.ingress.consul", "/", "yes", "")
	expose(`{"Name":"pay"}`)
	w.expect("front", "", "/", "no", "no listener")
}

func TestExplain_APIGateway(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	cert, key := testkit.PEM(t, testkit.Certificate(t, x509.Certificate{NotBefore: w.Clock, NotAfter: w.Clock.Add(time.Hour)}, nil))
	w.Set(tenancy.Default, fmt.Sprintf(`{"Kind":"inline-certificate","Name":"shop","Certificate":%q,"PrivateKey":%q}`, cert, key))
	w.Set(tenancy.Default, `{"Kind":"jwt-provider","Name":"okta","JSONWebKeySet":{"Remote":{"URI":"https://okta.example/keys"}}}`)
	w.Set(tenancy.Default, `{"Kind":"service-router","Name":"orders","Routes":[{"Destination":{"Service":"ignored"}}]}`)
	w.Set(tenancy.Default, `{"Kind":"api-gateway","Name":"door","Listeners":[{"Name":"plain","Port":80,"Protocol":"http"},
		{"Name":"tls","Port":443,"Protocol":"http","TLS":{"Certificates":[{"Kind":"inline-certificate","Name":"shop"}]}}]}`)
	route := func(listener, service, filters string) {
		w.Set(tenancy.Default, fmt.Sprintf(`{"Kind":"http-route","Name":"r","Parents":[{"Kind":"api-gateway","Name":"door","SectionName":%q}],
			"Rules":[{"Matches":[{"Path":{"Match":"prefix","Value":"/o"}}],"Services":[{"Name":%q}],"Filters":{%s}},
			{"Matches":[{"Path":{"Match":"exact","Value":"/o/pay"}}],"Services":[{"Name":"pay"}]}]}`, listener, service, filters))
	}
	route("", "other", "")
	w.expect("door", "", "/o", "no", "no working route")
	route("renamed", "orders", "")
	w.expect("door", "", "/o", "no", "no working route")
	route("", "orders", `"JWT":{"Providers":[{"Name":"okta"}]}`)
	w.expect("door", "", "/o", "no", "requires a JWT from okta")
	route("", "orders", `"URLRewrite":{"Path":"/"}`)
	w.expect("door", "shop.example", "/o/1", "yes", "port 80")
	w.expect("door", "", "/x", "no", "does not begin with")
	w.expect("door", "", "/o/pay", "no", "another route")
	w.expect("door", "", "/o/admin", "no", "rule 1")
	w.expect("door", "", "/o../x", "no", "400")
	w.Set(tenancy.Default, `{"Kind":"http-route","Name":"staff","Parents":[{"Kind":"api-gateway","Name":"door"}],"Rules":[{"Matches":[
		{"Path":{"Match":"prefix","Value":"/o/staff"}},{"Path":{"Match":"prefix","Value":"/o/edit"},"Method":"POST"}],
		"Services":[{"Name":"orders"}],"Filters":{"JWT":{"Providers":[{"Name":"okta"}]}}}]}`)
	w.expect("door", "", "/ostaff", "no", "needs a slash")
	w.expect("door", "", "/o//staff", "no", "a path that needs a JWT")
	w.expect("door", "", "/o//docs", "yes", "")
	w.expect("door", "", "/o-docs", "yes", "")
	w.expect("door", "", "/oedit", "yes", "")
	w.Clock = w.Clock.Add(2 * time.Hour)
	w.expect("door", "", "/o", "unknown", "shop has expired")
	route("tls", "orders", "")
	w.expect("door", "", "/o", "no", "shop has expired")
	valid := w.Clock.Add(time.Hour)
	cert, key = testkit.Chain(t, valid, valid, w.Clock, valid)
	w.Set(tenancy.Default, fmt.Sprintf(`{"Kind":"inline-certificate","Name":"shop","Certificate":%q,"PrivateKey":%q}`, cert, key))
	w.expect("door", "", "/o", "unknown", "some clients may need")
	cert, key = testkit.Chain(t, valid, valid, valid, valid)
	w.Set(tenancy.Default, fmt.Sprintf(`{"Kind":"inline-certificate","Name":"shop","Certificate":%q,"PrivateKey":%q}`, cert, key))
	w.expect("door", "", "/o", "yes", "")
}
