package retry

import (
	"errors"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/reason"
)

func TestLogin_RetriedErrors(t *testing.T) {
	status := func(code int, body string) error { return api.StatusError{Code: code, Body: body} }
	tests := []struct {
		name string
		err  error
		want Class
	}{
		{"connection refused", errors.New("connection refused"), Temporary},
		{"no leader", status(500, "No cluster leader"), Temporary},
		{"AWS throttles the server", status(403, "Throttling: Rate exceeded"), Throttled},
		{"the server throttles", status(429, "rate limit"), Throttled},
		{"missing auth method", status(403, `ACL not found: auth method "x" not found`), Refused},
		{"a registration that is invalid", status(400, "upstreams: two have the local_bind_port 1234"), Permanent},
		{"too large request", status(413, "Request body too large"), Permanent},
		{"a namespace that the controller has not created yet", status(400, `Namespace "team-1" does not exist`), Refused},
		{"a slow connection", reason.With(reason.BodyUnreadable, status(400, "Failed to read request body")), Temporary},
	}
	for _, tc := range tests {
		if got := ClassOf(tc.err); got != tc.want {
			t.Errorf("%s: class %d, want %d", tc.name, got, tc.want)
		}
	}
}
