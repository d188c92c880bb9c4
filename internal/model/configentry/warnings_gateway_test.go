package configentry

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestWarnings_GatewaySecurity(t *testing.T) {
	const (
		jwt         = `{"JWT":{"Providers":[{"Name":"okta"}]}}`
		sds         = `"SDS":{"ClusterName":"sds","CertResource":"shop"}`
		certificate = `"Certificates":[{"Kind":"inline-certificate","Name":"shop"}]`
		api         = `{"Kind":"api-gateway","Name":"x","Listeners":[{"Name":"l","Port":1`
		ingress     = `{"Kind":"ingress-gateway","Name":"x","Listeners":[{"Port":1,"Protocol":"http","Services":[{"Name":"a","Hosts":["a"]`
		terminating = `{"Kind":"terminating-gateway","Name":"x","Services":[{"Name":"a","SNI":"a"`
	)
	for _, c := range []struct{ entry, field string }{
		{api + `,"Override":` + jwt + `}]}`, "Listeners[0].Override.JWT"},
		{api + `,"Protocol":"TCP","Default":` + jwt + `}]}`, "Listeners[0].Default.JWT"},
		{api + `,"Protocol":"HTTP","Override":{},"Default":` + jwt + `}]}`, ""},
		{api + `,"Protocol":"http","Override":` + jwt + `,"Default":` + jwt + `}]}`, "Listeners[0].Default.JWT"},
		{api + `,"MaxRequestHeadersKB":1}]}`, "Listeners[0].MaxRequestHeadersKB"},
		{api + `,"TLS":{"MinVersion":"TLSv1_3"}}]}`, "Listeners[0].TLS"},
		{api + `,"TLS":{"SDS":{"ClusterName":"sds"}}}]}`, "Listeners[0].TLS"},
		{api + `,"TLS":{` + sds + `,` + certificate + `}}]}`, "Listeners[0].TLS.SDS"},
		{api + `}],"TLS":{"TLSMinVersion":"TLSv1_3"}}`, "TLS"},
		{api + `,"TLS":{` + certificate + `}},{"Name":"plain","Port":2}],"TLS":{"TLSMinVersion":"TLSv1_3"}}`, ""},
		{ingress + `}],"TLS":{"TLSMinVersion":"TLSv1_3"}}]}`, "Listeners[0].TLS"},
		{ingress + `}],"TLS":{"TLSMinVersion":"TLSv1_3"}}],"TLS":{"Enabled":true}}`, ""},
		{ingress + `}]}],"TLS":{"SDS":{"ClusterName":"sds"}}}`, "TLS"},
		{ingress + `,"TLS":{` + sds + `}}]}],"TLS":{"SDS":{"ClusterName":"sds"}}}`, ""},
		{ingress + `,"TLS":{` + sds + `}}]}],"TLS":{"TLSMinVersion":"TLSv1_3"}}`, "A TLS version or cipher suite for Listeners[0]"},
		{terminating + `}]}`, "Services[0].SNI"},
		{terminating + `,"CAFile":"/ca.pem"}]}`, ""},
	} {
		written, err := DecodeJSON([]byte(c.entry))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range []*Entry{written, must(t, tenancy.Default, c.entry)} {
			got := Warnings(e)
			if field, _, _ := strings.Cut(strings.Join(got, ""), " has no effect"); field != c.field || len(got) > 1 {
				t.Errorf("%s: Warnings() = %q, want only %q", c.entry, got, c.field)
			}
		}
	}
}
