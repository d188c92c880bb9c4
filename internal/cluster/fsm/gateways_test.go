package fsm

import (
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestIngressGateway_ServiceProtocol(t *testing.T) {
	m := newMachine()
	if err := m.precheckAndApply(t, tenancy.Default, `{"Kind":"service-defaults","Name":"web","Protocol":"grpc"}`); err != nil {
		t.Fatal(err)
	}
	for listener, taken := range map[string]bool{
		`"Protocol":"http","Services":[{"Name":"web"},{"Name":"*"}]`: true, `"Services":[{"Name":"db"}]`: true,
		`"Services":[{"Name":"web"}]`: false, `"Protocol":"http","Services":[{"Name":"db"}]`: false,
	} {
		err := m.precheckAndApply(t, tenancy.Default, `{"Kind":"ingress-gateway","Name":"door","Listeners":[{"Port":80,`+listener+`}]}`)
		if (err == nil) != taken || err != nil && errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s: %v", listener, err)
		}
	}
}

func TestIngressGateway_ProtocolChange(t *testing.T) {
	m := newMachine()
	web := func(protocol string) error {
		return m.precheckAndApply(t, tenancy.Default, `{"Kind":"service-defaults","Name":"web","Protocol":"`+protocol+`"}`)
	}
	for _, err := range []error{web("http"), m.precheckAndApply(t, tenancy.Default, `{"Kind":"ingress-gateway","Name":"door","Listeners":[{"Port":80,"Protocol":"http","Services":[{"Name":"web"}]}]}`), web("grpc")} {
		if err != nil {
			t.Fatal(err)
		}
	}
	gone := ConfigEntryDelete{Kind: configentry.KindServiceDefaults, Scope: tenancy.Default, Name: "web"}
	for _, err := range []error{web("tcp"), m.Precheck(gone)} {
		if errs.KindOf(err) != errs.Invalid {
			t.Errorf("the gateway would speak HTTP to a service of TCP: %v", err)
		}
	}
	m.apply(t, ConfigEntryDelete{Kind: configentry.KindIngressGateway, Scope: tenancy.Default, Name: "door"})
	if err := m.Precheck(gone); err != nil {
		t.Errorf("without the gateway: %v", err)
	}
}
