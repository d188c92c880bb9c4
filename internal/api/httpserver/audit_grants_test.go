//go:build ci || release

package httpserver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestAudit_CredentialsDespiteFilter(t *testing.T) {
	tier.In(t, "ci:long")
	tr := &trail{t: t}
	sink := audit.Sink{Name: "out", Type: audit.TypeFile, Path: "/dev/stdout", Exclude: []string{"GET"}}
	tr.open(audit.Config{Stdout: &tr.out, Sinks: []audit.Sink{sink}})
	w := routestest.NewWorld(t, tr.on)
	w.Call("GET", "/v1/snapshot", "", routestest.AsManagement)
	w.Call("GET", "/v1/acl/tokens", "", routestest.AsManagement)
	record, err := tr.log.Begin(&audit.Request{Method: "GET", Action: "acl.token.read"}, &audit.Auth{Person: true})
	if err == nil {
		err = record.Complete(audit.Result{})
	}
	var got []string
	for _, p := range tr.pairs() {
		got = append(got, p.complete.Payload.Request.Action)
	}
	if want := []string{"snapshot.save", "acl.token.read"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("the events = %q, %v, want %q", got, err, want)
	}
}

func TestAudit_GrantsOfLargeMethod(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	var grants []string
	for i := range 400 {
		grants = append(grants, fmt.Sprintf(`"arn:aws:iam::123456789012:role/r%d":["lictor-admin"]`, i))
	}
	body := `{"Name":"m","Type":"aws-iam","Config":{"People":{"owner":{` + strings.Join(grants, ",") + `}}}}`
	routestest.NewWorld(t, tr.on).Call("PUT", "/v1/acl/auth-method", body, routestest.AsManagement)
	if got := fmt.Sprint(tr.pairs()[0].complete.Payload.Request.Body); strings.Count(got, " as lictor-admin") != len(grants) {
		t.Errorf("the body in the event = %.300s, want all grants", got)
	}
}
