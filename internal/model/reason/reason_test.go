package reason_test

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const followerText = "this server is not the leader of its cluster: call another one"

// overHTTP returns the error of the published client for a response with the reason of sent and any text.
func overHTTP(t *testing.T, code int, text string, sent error) error {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		reason.SetHeaders(w.Header(), code, sent)
		http.Error(w, text, code)
	}))
	defer server.Close()
	transport := apiclient.Transport{RoundTripper: server.Client().Transport}
	client, err := api.NewClient(&api.Config{Address: server.URL, HttpClient: &http.Client{Transport: transport}})
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = client.ACL().TokenReadSelf(nil)
	if response, ok := errors.AsType[api.StatusError](err); !ok || response.Code != code || response.Body != text {
		t.Errorf("TokenReadSelf() = %v, want an api.StatusError with %d and %q", err, code, text)
	}
	return err
}

func denial(name string) error {
	return acl.Caller{AccessorID: "a"}.Denial(tenancy.Scope{Partition: "shop", Namespace: "team"}, acl.ServiceWrite, name)
}

// Each response has the text of another cause, which must have no effect.
func TestOf_IgnoresTextOfResponseWithCode(t *testing.T) {
	for want, sent := range map[reason.Code]error{
		reason.TokenNotFound:     fmt.Errorf("read token: %w", acl.ErrNotFound),
		reason.TokenLost:         acl.ErrLost,
		reason.ACLObjectNotFound: acl.ErrNoSuch,
		reason.TokenUnverified:   acl.Caller{Unverified: true}.Denial(tenancy.Default, acl.ServiceWrite, "web"),
		reason.PermissionMissing: denial("ACL not found, \"é\"\r\nX: &b=c"),
		reason.Denied:            errs.New(errs.Denied, "Permission denied"),
	} {
		for _, text := range []string{"ACL not found", acl.ErrLost.Error(), followerText} {
			for protocol, err := range map[string]error{
				"HTTP": overHTTP(t, http.StatusForbidden, text, sent),
				"gRPC": reason.GRPCError(status.New(codes.PermissionDenied, text), http.StatusForbidden, sent),
			} {
				if got := reason.Of(err); got != want || !maps.Equal(reason.MetadataOf(err), reason.MetadataOf(sent)) {
					t.Errorf("%s, %q: got %s %v, want %s %v", protocol, text, got, reason.MetadataOf(err), want, reason.MetadataOf(sent))
				}
			}
		}
	}
}

func TestSetHeaders(t *testing.T) {
	received := overHTTP(t, http.StatusForbidden, "x", acl.ErrNotFound)
	for _, tc := range []struct {
		name string
		err  error
		code string
	}{
		{"an unknown token", acl.ErrNotFound, "TOKEN_NOT_FOUND"},
		{"a lost token", acl.ErrLost, "TOKEN_LOST"},
		{"a missing object", acl.ErrNoSuch, "ACL_OBJECT_NOT_FOUND"},
		{"a name that is too long for a header", denial(strings.Repeat("n", 1<<20)), "PERMISSION_MISSING"},
		{"the response to another request", fmt.Errorf("sync: %w", received), "DENIED"},
		{"a relayed response", reason.Relay(errors.New("x"), received), "TOKEN_NOT_FOUND"},
	} {
		want := http.Header{"X-Lictor-Reason": {tc.code}}
		got := http.Header{}
		if reason.SetHeaders(got, http.StatusForbidden, tc.err); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: headers = %.200v, want %v", tc.name, got, want)
		}
	}
}

// consulTexts are texts that test/upgrade cannot get from a running server: they need Consul's later versions or a fault.
var consulTexts = []struct {
	status int
	text   string
	want   reason.Code
}{
	{403, "rpc error making call: ACL not found", reason.TokenNotFound},
	{403, "ACL system must be bootstrapped before making any requests that require authorization: ACL not found", reason.TokenNotFound},
	{403, "Permission denied: token with AccessorID 'primary-dc-down' lacks permission 'service:write'", reason.TokenUnverified},
	{500, "ACL not found", reason.Internal},
	{500, "rpc error making call: Unknown service ID 'shop' for check ID 'c'", reason.ServiceNotRegistered},
	{500, "failed inserting check: Missing service registration", reason.ServiceNotRegistered},
	{500, "received error code 400: <ErrorResponse>\n<Error><Code>Throttling</Code></Error></ErrorResponse>", reason.Throttled},
	{503, "rate limit exceeded for operation that can only be performed by the leader, try again later", reason.Throttled},
	{400, `Bad request: Invalid query parameter: "partition" - Partitions are a Consul Enterprise feature`, reason.Unsupported},
	{500, "Connect must be enabled in order to use this endpoint", reason.Unsupported},
}

func TestOf_TextsWithoutCode(t *testing.T) {
	for _, tc := range consulTexts {
		if got := reason.Of(api.StatusError{Code: tc.status, Body: tc.text}); got != tc.want {
			t.Errorf("Of(%d %q) = %s, want %s", tc.status, tc.text, got, tc.want)
		}
	}
	if err := errors.New("ACL not found"); reason.Of(err) != "" || reason.Of(nil) != "" {
		t.Errorf("Of(%v) = %s, want no code for what is no response", err, reason.Of(err))
	}
}

func TestOf_NamesNeverMatch(t *testing.T) {
	names := []string{"ACL not found", "primary-dc-down", "enterprise", "Throttling", "does not exist", `" does not exist`}
	for _, tc := range consulTexts {
		names = append(names, tc.text, "x: "+tc.text, "x\n"+tc.text)
	}
	for _, name := range names {
		denied := denial(name)
		err := api.StatusError{Code: http.StatusForbidden, Body: denied.Error()}
		if got := reason.Of(err); got != reason.PermissionMissing || !maps.Equal(reason.MetadataOf(err), reason.MetadataOf(denied)) {
			t.Errorf("Of(%v) = %s %v, want %s %v", err, got, reason.MetadataOf(err), reason.PermissionMissing, reason.MetadataOf(denied))
		}
		for _, format := range []string{"Invalid Policy: A Policy with Name %q already exists", "invalid name: %s", "%q is no name"} {
			for _, code := range []int{400, 401, 403, 409, 500, 503} {
				err := api.StatusError{Code: code, Body: fmt.Sprintf(format, name)}
				if got := reason.Of(err); got != reason.ForStatus(code) {
					t.Errorf("Of(%v) = %s, want %s", err, got, reason.ForStatus(code))
				}
			}
		}
	}
}
