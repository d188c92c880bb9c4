package registration

import (
	"testing"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/task/tasktest"
)

func TestRegistration_IPFamilies(t *testing.T) {
	w := tasktest.New(t)
	ipv4, ipv6 := []string{"192.0.2.3"}, []string{"2001:dB8::17"} // AWS's example has such a letter
	const gateway = `"gateway":{"kind":"mesh-gateway"`
	for _, tc := range []struct {
		name, config string
		ipv4, ipv6   []string
		bind         any
		tagged       string
		prefersIPv6  bool
	}{
		{name: "IPv4", config: `"proxy":{}`, ipv4: ipv4},
		{name: "dual-stack", config: `"proxy":{}`, ipv4: ipv4, ipv6: ipv6, bind: "::", tagged: "2001:db8::17"},
		{name: "a dual-stack gateway", config: gateway + `}`, ipv4: ipv4, ipv6: ipv6, bind: "::", tagged: "2001:db8::17"},
		{name: "behind a load balancer", config: gateway + `,"lanAddress":{"address":"nlb.example"}}`, ipv4: ipv4, ipv6: ipv6, bind: "::"},
		{name: "bound to IPv4", config: `"proxy":{"config":{"bind_address":"0.0.0.0"}}`, ipv4: ipv4, ipv6: ipv6, bind: "0.0.0.0"},
		{name: "IPv6 only", config: `"proxy":{}`, ipv6: ipv6, bind: "::", prefersIPv6: true},
	} {
		networks := []taskmeta.Network{{IPv4Addresses: tc.ipv4, IPv6Addresses: tc.ipv6}}
		task := &taskmeta.Task{TaskARN: tasktest.TaskARN, Family: "shop", Containers: []taskmeta.Container{{Networks: networks}}}
		config := w.Config(`{"bootstrapDir":"/c",` + tc.config + `}`)
		r, err := newRegistration(config, task)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.proxy.Proxy.Config; got["bind_address"] != tc.bind || proxycfg.PrefersIPv6(got) != tc.prefersIPv6 {
			t.Errorf("%s: Config = %v", tc.name, got)
		}
		if r.proxy.TaggedAddresses["lan_ipv6"].Address != tc.tagged ||
			r.service != nil && r.service.TaggedAddresses["lan_ipv6"].Address != tc.tagged {
			t.Errorf("%s: tagged addresses %v, want lan_ipv6 %q", tc.name, r.proxy.TaggedAddresses, tc.tagged)
		}

	}
}
