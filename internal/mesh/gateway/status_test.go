package gateway

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
)

func TestStatus_SettingsWithoutEffect(t *testing.T) {
	const jwt = `{"JWT":{"Providers":[{"Name":"okta"}]}}`
	w := &storedEntries{}
	w.write(t, `{"Kind":"api-gateway","Name":"door","Listeners":[{"Name":"raw","Port":1,"Override":`+jwt+`},
			{"Name":"web","Port":2,"Protocol":"http","Override":`+jwt+`}]}`,
		`{"Kind":"http-route","Name":"a","Parents":[{"Name":"door"}],"Rules":[{"Filters":{"ExtAuthz":{}},"Services":[{"Name":"a"}]}]}`,
		`{"Kind":"http-route","Name":"b","Parents":[{"Name":"door"}],"Rules":[{"Filters":`+jwt+`,"Services":[{"Name":"a"}]}]}`, allHTTP)
	x := Entries{Find: w.find, RoutesTo: func(configentry.Service) ([]*configentry.Entry, error) { return w.entries[1:3], nil }}
	for i, want := range []string{"Listeners[0].Override.JWT has no effect", "ExtAuthz has no effect", "web (its Override.JWT replaces"} {
		s, err := x.Status(w.entries[i])
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Conditions[0].Message + "\n" + s.Conditions[1].Message; !strings.Contains(got, want) {
			t.Errorf("Status(%s) = %q, want %q", w.entries[i].Name, got, want)
		}
	}
}
