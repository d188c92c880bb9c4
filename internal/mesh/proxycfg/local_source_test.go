package proxycfg

import (
	"testing"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const noSource = "invalid IP"

func TestLocalSource_Addresses(t *testing.T) {
	for _, tc := range []struct{ instance, ipv6, host, want string }{
		{instance: "10.0.0.7", want: "10.0.0.7"},
		{instance: "10.0.0.7", host: "localhost", want: "10.0.0.7"},
		{instance: "10.0.0.7", host: "10.0.0.7", want: "10.0.0.7"},
		{instance: "10.0.0.7", host: "::1", want: noSource},
		{instance: "10.0.0.7", ipv6: "fd00::7", want: "10.0.0.7"},
		{instance: "10.0.0.7", ipv6: "fd00::7", host: "::1", want: "fd00::7"},
		{instance: "fd00::7", host: "::1", want: "fd00::7"},
		{instance: "fd00::7", want: "127.0.0.2"},
		{instance: "fd00::7", host: "10.0.0.8", want: noSource},
		{instance: "", want: "127.0.0.2"},
		{instance: "127.0.0.1", want: "127.0.0.2"},
		{instance: "0.0.0.0", want: "127.0.0.2"},
		{instance: "::1", host: "::1", want: noSource},
	} {
		tagged := map[string]catalog.ServiceAddress{"lan_ipv6": {Address: tc.ipv6}}
		if got := LocalSource(map[string]any{LocalSourceKey: "instance"}, tc.instance, tagged, tc.host); got.String() != tc.want {
			t.Errorf("LocalSource() = %v, want %+v", got, tc)
		}
	}
}

func TestLocalSource_Precedence(t *testing.T) {
	const task = "10.0.0.7"
	for _, tc := range []struct {
		name                        string
		hasDefault                  bool
		global, service, registered string
		want                        string
	}{
		{name: "another proxy", want: noSource},
		{name: "a sidecar", hasDefault: true, want: task},
		{name: "proxy-defaults", hasDefault: true, global: "loopback", want: noSource},
		{name: "service-defaults", hasDefault: true, service: "loopback", want: noSource},
		{name: "both entries", hasDefault: true, global: "loopback", service: "instance", want: task},
		{name: "the task's own setting", hasDefault: true, service: "instance", registered: "loopback", want: noSource},
		{name: "the task's own setting for its address", service: "loopback", registered: "instance", want: task},
		{name: "an unknown word", hasDefault: true, global: "Instance", want: task},
	} {
		s := catalog.Service{Kind: catalog.KindConnectProxy, Scope: tenancy.Default, Address: task}
		if tc.hasDefault {
			s.TaggedAddresses = map[string]catalog.ServiceAddress{LocalSourceTag: {Address: task}}
		}
		global := &configentry.ProxyDefaults{}
		set(&global.Config, LocalSourceKey, tc.global)
		set(&s.Proxy.Config, "LocalSource", tc.registered)
		entry := &configentry.Entry{ProxyDefaults: global, ServiceDefaults: &configentry.ServiceDefaults{LocalSource: tc.service}}

		merged, err := WithDefaults(s, func(configentry.Kind, tenancy.Scope, string) (*configentry.Entry, error) { return entry, nil }, nil)
		if got := LocalSourceOf(&merged); err != nil || got.String() != tc.want {
			t.Errorf("%s: LocalSourceOf() = %v, %v, want %s", tc.name, got, err, tc.want)
		}
	}
}
