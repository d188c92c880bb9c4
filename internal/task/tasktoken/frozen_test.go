package tasktoken

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

// machineAt returns a machine that logs in at an address, without requests to AWS.
func machineAt(t *testing.T, address string) *IAM {
	link, err := serverlink.Open(serverlink.Config{HTTP: func() *api.Config {
		config := api.DefaultConfig()
		config.Address = address
		return config
	}})
	if err != nil {
		t.Fatal(err)
	}
	account := aws.Config{Region: "us-east-1", Credentials: credentials.NewStaticCredentialsProvider("AKIDEXAMPLE", "secret", "")}
	return ForMachine(Machine{Link: link, Method: "iam", AWS: awsiam.BearerInput{Config: &account}, Log: slog.New(slog.DiscardHandler)})
}

// The kernel of a frozen server accepts connections. No token can exist, so nothing outlasts the caller's deadline.
func TestLogin_FrozenServers(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()

	_, err = machineAt(t, "https://"+frozen.Addr().String()).Replace(ctx, "")
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, serverlink.ErrNoResponse) {
		t.Errorf("Replace() = %v, want the caller's deadline and %q", err, serverlink.ErrNoResponse)
	}
}

func TestLogin_CanceledDuringRequest(t *testing.T) {
	for canceledAt, wantTokens := range map[string]int32{"/v1/acl/login-audience/iam": 0, "/v1/acl/login": 1} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var logins, logouts atomic.Int32
		servers := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == canceledAt {
				cancel()
			}
			switch r.URL.Path {
			case "/v1/acl/login":
				logins.Add(1)
			case "/v1/acl/logout":
				logouts.Add(1)
			}
			_ = json.NewEncoder(w).Encode(api.ACLToken{SecretID: "made"})
		}))
		defer servers.Close()

		token := machineAt(t, servers.URL)
		_, _ = token.Replace(ctx, "")
		err := token.Close(ctx, stopbudget.Removal)
		if err != nil || logins.Load() != wantTokens || logouts.Load() != wantTokens {
			t.Errorf("canceled at %s: Close() = %v after %d logins and %d logouts, want %d of each", canceledAt, err, logins.Load(),
				logouts.Load(), wantTokens)
		}
	}
}

// frozenLeader gets the first logout, and never responds. The others have elected a successor when they get the second.
type frozenLeader struct{ logouts int }

func (*frozenLeader) Login(context.Context) (logging.Secret, error) { return "made", nil }

func (f *frozenLeader) Logout(ctx context.Context, _ logging.Secret) error {
	f.logouts++
	if f.logouts == 1 {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestClose_FrozenLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		o := New(&frozenLeader{}, slog.New(slog.NewTextHandler(&log, nil)))
		if _, err := o.Replace(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		if err := o.Close(t.Context(), stopbudget.Removal); err != nil {
			t.Errorf("Close() = %v, want a logout at another server; log:\n%s", err, &log)
		}
	})
}
