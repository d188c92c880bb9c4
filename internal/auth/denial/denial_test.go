package denial

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
)

func TestDenial_UnknownTokenOrObject(t *testing.T) {
	noToken := errs.Errorf(errs.Denied, "token does not exist: %w", acl.ErrNoSuch)
	for _, c := range []struct {
		name          string
		err           error
		old           bool // the server sends no header
		status        int
		token, object bool
	}{
		{"an unknown token", acl.ErrNotFound, false, 403, true, false},
		{"an unknown token, with more words", fmt.Errorf("bootstrap first: %w", acl.ErrNotFound), false, 403, true, false},
		{"an unknown object", noToken, false, 403, false, true},
		{"a denial", errs.New(errs.Denied, `lacks permission 'service:write' on "ACL not found"`), false, 403, false, false},
		{"an old server leaves it open", acl.ErrNotFound, true, 403, true, true},
		{"an old server about a thing", noToken, true, 403, true, true},
		{"an old server about an auth method", fmt.Errorf("%w: auth method", acl.ErrNoSuch), true, 403, true, true},
		{"an old server's denial", errs.New(errs.Denied, `lacks permission 'service:write' on "ACL not found"`), true, 403, false, false},
		{"an old server's fault", acl.ErrNotFound, true, 500, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if !c.old {
					SetHeader(w.Header(), c.err)
				}
				http.Error(w, c.err.Error(), c.status)
			}))
			defer srv.Close()
			client, err := api.NewClient(&api.Config{Address: srv.URL, HttpClient: &http.Client{Transport: Transport{http.DefaultTransport}}})
			if err != nil {
				t.Fatal(err)
			}
			_, _, err = client.ACL().TokenReadSelf(nil)
			if TokenUnknown(err) != c.token || ObjectMissing(err) != c.object {
				t.Errorf("token unknown %t, object missing %t: %v", TokenUnknown(err), ObjectMissing(err), err)
			}
			var status api.StatusError
			if !errors.As(err, &status) || status.Code != c.status || status.Body != c.err.Error() {
				t.Errorf("the published client's error is lost: %v", err)
			}
		})
	}
	if TokenUnknown(nil) || ObjectMissing(errors.New("ACL not found")) {
		t.Error("what is no answer says something")
	}
}
