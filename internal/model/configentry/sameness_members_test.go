package configentry

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestWithMembers(t *testing.T) {
	groups := map[string]*SamenessGroup{"all": {IncludeLocal: true, Members: []SamenessMember{{Partition: "east"}, {Peer: "west"}}}}
	for _, tc := range []struct{ name, entry, want string }{
		{"a source", sources(`{"Name":"web","SamenessGroup":"All","Action":"deny"}`), "web@default=deny web@east=deny web@peer:west=deny"},
		{"a source with an exception", sources(`{"Name":"web","SamenessGroup":"all","Action":"allow"},{"Name":"Web","Partition":"east","Action":"deny"},{"Name":"web","Peer":"west","Action":"deny"}`),
			"Web@east=deny web@peer:west=deny web@default=allow"},
		{"all services", sources(`{"Name":"*","SamenessGroup":"all","Action":"deny"},{"Name":"web","Action":"allow"}`), "web@default=allow *@default=deny *@east=deny *@peer:west=deny"},
		{"an unknown group", sources(`{"Name":"web","SamenessGroup":"x","Action":"allow"},{"Name":"api","Action":"allow"}`), "api@default=allow"},
		{"a consumer", `{"Kind":"exported-services","Name":"default","Services":[{"Name":"api","Consumers":[{"SamenessGroup":"ALL"},{"Partition":"south"},{"SamenessGroup":"all"},{"SamenessGroup":"x"}]}]}`, "east peer:west south"},
	} {
		e := must(t, tenancy.Default, tc.entry).WithMembers(groups)
		var got []string
		at := func(partition, peer string) string { return partition + strings.TrimSuffix("peer:"+peer, "peer:") }
		if e.ServiceIntentions != nil {
			for _, s := range e.ServiceIntentions.Sources {
				got = append(got, s.Name+"@"+at(s.Partition, s.Peer)+"="+string(s.Action))
			}
		} else {
			for _, c := range e.ExportedServices.Services[0].Consumers {
				got = append(got, at(c.Partition, c.Peer))
			}
		}
		if text := strings.Join(got, " "); text != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, text, tc.want)
		}
	}
}
