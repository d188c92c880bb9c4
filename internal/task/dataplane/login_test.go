package dataplane

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/tasktoken"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestDataplane_SharedToken(t *testing.T) {
	for _, tc := range []struct {
		name           string
		valid, useEnds bool // the servers know the token; the dataplane is its last user
		logins         []string
		left           int
	}{
		{"health-sync logs out", true, false, nil, 1},
		{"without health-sync", true, true, nil, 0},
		{"the token has ended before the start", false, false, []string{"signed again"}, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			c.recoveryTime = waitTimeout
			c.serve()
			if tc.valid {
				c.tokens["shared"] = true
			}
			path := filepath.Join(t.TempDir(), tasktoken.SharedFile)
			if err := os.WriteFile(path, []byte("shared"), 0o600); err != nil {
				t.Fatal(err)
			}
			if !tc.useEnds {
				other := tasktoken.New(nil, nil)
				other.Inherit(path)
				defer runtime.KeepAlive(other)
			}
			d := c.run(c.start("127.0.0.1", 0), func(config *Config) { config.Consul.Credentials.Login.SharedTokenPath = path })
			d.awaitReady()
			if wait := d.servers.UntilRecovered(); wait > 0 {
				t.Errorf("a new proxy waits %v for its configuration", wait)
			}
			d.stop()
			if err := d.end(); err != nil {
				t.Fatal(err)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if !slices.Equal(c.logins, tc.logins) || len(c.tokens) != tc.left {
				t.Errorf("logins = %q and tokens = %v, want %q and %d", c.logins, c.tokens, tc.logins, tc.left)
			}
		})
	}
}

// A sidecar logs out while its proxy still has connections. That is no fault of the servers, and no revocation.
func TestDataplane_OutlastsLogout(t *testing.T) {
	for _, proxy := range []string{"built-in", "xDS"} {
		t.Run(proxy, func(t *testing.T) {
			c := newCluster(t)
			c.serve()
			r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
			r.awaitReady()
			sendRequest := func() {}
			if proxy == "xDS" {
				stream, _, err := exchangeXDS(t.Context(), r.envoy(), "hello")
				if err != nil {
					t.Fatal(err)
				}
				sendRequest = func() { _ = stream.SendMsg(wrapperspb.String("again")) } // the server ends the stream
			}

			if err := r.token.Close(t.Context(), waitTimeout); err != nil {
				t.Fatal(err)
			}
			sendRequest()
			testkit.Eventually(t, "the end of the session", func() bool { return strings.Contains(r.log.String(), "logged out") })
			if err := c.call(); err != nil {
				t.Errorf("a call after the logout fails: %v", err)
			}

			r.stop()
			if err := r.end(); err != nil {
				t.Errorf("the dataplane ends with %v, want no error", err)
			}
			if log := r.log.String(); strings.Contains(log, "WARN") || strings.Contains(log, "ERROR") {
				t.Errorf("log = %s, want no warning", log)
			}
		})
	}
}

// A token that the owner does not get is never logged out.
func TestLogin_CanceledDuringRequest(t *testing.T) {
	c := newCluster(t)
	c.serve()
	d := c.run(c.start("127.0.0.1", 0), func(*Config) {})
	d.awaitReady()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.change(func() { c.onLogin = cancel })

	if got, err := d.token.Replace(ctx, d.token.Secret()); got != "token-2" {
		t.Errorf("Replace() = %q, %v, want the token that the servers have issued", got.Reveal(), err)
	}
}

// The servers may have accepted a login whose response is lost.
func TestLogin_SignsAgainWithoutResponse(t *testing.T) {
	resign := func(context.Context, logging.Secret) (logging.Secret, error) { return "new", nil }
	issuer := &grpcIssuer{config: Login{BearerToken: "first"}, dataplane: &dataplane{servers: &serverlink.GRPC{}, resign: resign}}
	if _, err := issuer.Login(t.Context()); err == nil {
		t.Fatal("Login() without servers = nil, want an error")
	}
	if got, err := issuer.bearer(t.Context()); got != "new" {
		t.Errorf("bearer() = %q, %v, want a new signature", got.Reveal(), err)
	}
}

func TestConfig_SharedTokenOfAnotherLogin(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dataplane.json")
	const text = `{"consul":{"addresses":"s",
		"credentials":{"type":"login","login":{"authMethod":"m","bearerToken":"b","sharedTokenPath":"/t"}}},
		"proxy":{"id":"p","nodeName":"n"}}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for method, want := range map[string]string{"": "/t", "m": "/t", "other": ""} {
		c, err := (&flagValues{file: file}).config(func(name string) string {
			return map[string]string{"DP_CREDENTIAL_LOGIN_AUTH_METHOD": method}[name]
		})
		if err != nil || c.Consul.Credentials.Login.SharedTokenPath != want {
			t.Errorf("auth method %q in the environment: %+v, %v, want the path %q", method, c, err, want)
		}
	}
}
