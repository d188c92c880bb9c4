package configentry

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Tools such as Terraform compare an entry that they read with the entry that they wrote, both as decoded by the
// published client.
func TestWritten_RoundTrip(t *testing.T) {
	inTeam := tenancy.Scope{Partition: "default", Namespace: "team"}
	for _, c := range []struct {
		name, text string
		s          tenancy.Scope
	}{
		{"sources without places", sources(`{"Name":"web","Action":"allow","Precedence":9,"Type":"consul"},{"Name":"api","Action":"deny","Precedence":9,"Type":"consul"}`), tenancy.Default},
		{"sources with some", sources(`{"Name":"web","Namespace":"default","Action":"allow","Precedence":9,"Type":"consul"},
			{"Name":"api","Partition":"default","Action":"deny","Precedence":9,"Type":"consul"},{"Name":"x","Peer":"Other","Action":"allow","Precedence":9,"Type":"consul"}`), tenancy.Default},
		{"sources of a namespace", sources(`{"Name":"web","Action":"allow","Precedence":9,"Type":"consul"},{"Name":"api","Namespace":"team","Action":"deny","Precedence":9,"Type":"consul"}`), inTeam},
		{"sources in a sameness group", sources(`{"Name":"web","SamenessGroup":"Shops","Action":"deny","Precedence":9,"Type":"consul"},{"Name":"web","Action":"allow","Precedence":9,"Type":"consul"},
			{"Name":"api","Namespace":"default","SamenessGroup":"Shops","Action":"deny","Precedence":9,"Type":"consul"}`), tenancy.Default},
		{"the scope of an entry", `{"Kind":"service-defaults","Name":"web","Namespace":"default","Partition":"default","Protocol":"http","TransparentProxy":{}}`, tenancy.Default},
		{"exported services", `{"Kind":"exported-services","Name":"default","Services":[{"Name":"web","Namespace":"default","Consumers":[{"Partition":"east"}]},
			{"Name":"api","Consumers":[{"Peer":"p"}]}]}`, tenancy.Default},
		{"exports of none", `{"Kind":"exported-services","Name":"default","Partition":"default","Meta":{"gir":"zim"}}`, tenancy.Default},
		{"empty objects", `{"Kind":"service-defaults","Name":"web","Protocol":"http","Expose":{},"MeshGateway":{},"TransparentProxy":{},"UpstreamConfig":{"Defaults":{"MeshGateway":{}}}}`, tenancy.Default},
		{"a transparent proxy", `{"Kind":"service-defaults","Name":"web","TransparentProxy":{"DialedDirectly":true}}`, tenancy.Default},
		{"the mesh", `{"Kind":"mesh","TLS":{},"HTTP":{}}`, tenancy.Default},
		{"an override", `{"Kind":"service-defaults","Name":"web","UpstreamConfig":{"Overrides":[{"Name":"db","Namespace":"default","Partition":"default"}]},"TransparentProxy":{}}`, tenancy.Default},
		{"defaults of proxies", `{"Kind":"proxy-defaults","Name":"global","Config":{"local_connect_timeout_ms":1000},"AccessLogs":{},"Expose":{},"MeshGateway":{},"TransparentProxy":{}}`, tenancy.Default},
	} {
		t.Run(c.name, func(t *testing.T) {
			shown, err := json.Marshal(must(t, c.s, c.text))
			if err != nil {
				t.Fatal(err)
			}
			if got, want := asClient(t, string(shown), c.s), asClient(t, c.text, c.s); !reflect.DeepEqual(got, want) {
				t.Errorf("%s\nbecomes %s", c.text, shown)
			}
		})
	}
}

// asClient returns an entry of s as decoded by the published client.
func asClient(t *testing.T, text string, s tenancy.Scope) api.ConfigEntry {
	t.Helper()
	var object map[string]any
	if err := json.Unmarshal([]byte(text), &object); err != nil {
		t.Fatal(err)
	}
	delete(object, "Hash")
	if s != tenancy.Default {
		object["Namespace"] = s.Namespace
	}
	e, err := api.DecodeConfigEntry(object)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// Entries stored by older servers have no Written, and a single source may be changed later.
func TestWritten_Missing(t *testing.T) {
	e := must(t, tenancy.Default, sources(`{"Name":"web","Namespace":"default","Action":"allow"}`))
	one := Source{Name: "api", Partition: "default", Namespace: "default", Action: Deny}
	e = e.WithSource(e.Destination(), one, nil)
	if err := e.Normalize(); err != nil {
		t.Fatal(err)
	}
	places := func(e *Entry) (out []string) {
		for _, s := range e.apiSources() {
			out = append(out, s.Name+"="+s.Namespace+s.Partition)
		}
		return out
	}
	if got, want := places(e), []string{"web=default", "api="}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	plain := e.WithoutWritten()
	if got, want := places(&plain), []string{"api=", "web="}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
