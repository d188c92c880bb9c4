package servicesfile

import (
	"encoding/json"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func decode(t *testing.T, text string, scope tenancy.Scope) *configentry.Entry {
	t.Helper()
	var object map[string]any
	if err := json.Unmarshal([]byte(text), &object); err != nil {
		t.Fatal(err)
	}
	e, err := configentry.Decode(object)
	if err == nil {
		e.Scope = scope
		err = e.Normalize()
	}
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func view(e *configentry.Entry) string {
	if e == nil {
		return "nothing"
	}
	text, _ := json.Marshal(new(e.WithoutWritten()).View())
	return string(text)
}

// Remainder undoes Expand, for written entries that repeat nothing of the file.
func TestRemainder_UndoesExpand(t *testing.T) {
	f := mustParse(t, system)
	for _, scope := range []tenancy.Scope{tenancy.Default, {Partition: "eu", Namespace: "shop"}} {
		for _, text := range []string{
			`{"Kind": "service-defaults", "Name": "unlisted", "Protocol": "http"}`,
			`{"Kind": "service-defaults", "Name": "feeds", "MaxInboundConnections": 7, "Ports": [{"Name": "debug", "Protocol": "tcp"}]}`,
			`{"Kind": "service-defaults", "Name": "db", "Meta": {"team": "data"}}`,
			`{"Kind": "service-intentions", "Name": "db", "Mode": "audit"}`,
			`{"Kind": "service-intentions", "Name": "db", "Sources": [{"Name": "refresh", "Action": "deny"}, {"Name": "z", "Action": "allow"}]}`,
			`{"Kind": "service-intentions", "Name": "feeds", "Sources": [{"Name": "reader", "Action": "allow"},
				{"Name": "*", "Permissions": [{"Action": "allow", "HTTP": {"PathExact": "/"}}]}]}`,
			`{"Kind": "proxy-defaults", "Name": "global", "Config": {"cloudwatch_metrics": true}}`,
			`{"Kind": "proxy-defaults", "Name": "global",
				"Names": [{"Name": "db", "Port": 5432, "Service": "db", "Namespace": "` + scope.Namespace + `", "Fallback": true}]}`,
		} {
			written := decode(t, text, scope)
			before := view(written)
			x, err := f.Expand(scope, []Written{{written, "f.json"}})
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range x.Entries {
				if got, want := view(f.Remainder(d.Entry, scope, nil)), view(d.Written); got != want {
					t.Errorf("%s in %v:\n got %s\nwant %s", view(d.Entry), scope, got, want)
				}
			}
			if view(written) != before {
				t.Errorf("Expand has changed %s", before)
			}
		}
	}
}
