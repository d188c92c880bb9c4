package attentionapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestExpirations_NextFirst(t *testing.T) {
	w := apitest.NewWorld(t)
	a := healthyAPI(w)
	in := func(d time.Duration) *time.Time { end := w.Clock.Add(d); return &end }
	w.Token(tenancy.Default, acl.Token{Description: "deployments", ExpirationTime: in(48 * time.Hour)})
	w.Propose(fsm.TokenSet{Token: acl.Token{AccessorID: uuid.New(), SecretID: logging.Secret(uuid.New()), AuthMethod: "ecs", ExpirationTime: in(time.Hour), Scope: tenancy.Default}, Create: true})
	w.Token(w.In("pay", "default"), acl.Token{Description: "of another partition", ExpirationTime: in(time.Hour)})
	for _, c := range []struct {
		name   string
		caller acl.Caller
		want   string
	}{
		{"management", w.Root, "deployments, certificate of HTTPS; lacks []"},
		{"acl:read", w.Caller(tenancy.Default, `acl = "read"`), "deployments; lacks [operator:read]"},
		{"nothing", w.Caller(tenancy.Default, `key "a" { policy = "read" }`), "; lacks [operator:read acl:read]"},
	} {
		found, _, err := a.Expirations(apitest.Ctx, c.caller, "default", operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, e := range found.Next {
			names = append(names, e.What)
		}
		if got := fmt.Sprintf("%s; lacks %v", strings.Join(names, ", "), found.Needs); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}
