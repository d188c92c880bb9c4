//go:build ci || release

package compat

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/consul/proto-public/pbacl"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/tier"
)

// Tasks without a client agent log in over gRPC. The audit log contains these logins like those over HTTP.
func TestGRPCLogin(t *testing.T) {
	tier.In(t, "ci:race")
	w := newWorld(t, management)
	w.stop()
	trail := filepath.Join(t.TempDir(), "audit.json")
	w.cfg.Ports.GRPC = freePort(t)
	w.cfg.Audit = config.Audit{Enabled: true, Sinks: []config.AuditSink{{Name: "file", Type: "file", Format: "json", Path: trail, DeliveryGuarantee: "best-effort"}}}
	w.start()
	setUp(t, w.client(management, "", "").ACL())
	conn := mustOne(grpc.NewClient(net.JoinHostPort("127.0.0.1", strconv.Itoa(w.cfg.Ports.GRPC)), grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	defer conn.Close()
	acls := pbacl.NewACLServiceClient(conn)
	got := mustOne(acls.Login(context.Background(), &pbacl.LoginRequest{
		AuthMethod: "ecs", BearerToken: w.bearer("consul-ecs/web"), Meta: map[string]string{"consul.hashicorp.com/task-id": "1"},
	}))(t)
	token := must(w.client(got.Token.SecretId, "", "").ACL().TokenReadSelf(nil))(t)
	if token.AccessorID != got.Token.AccessorId || token.Description != `token created via login: {"consul.hashicorp.com/task-id":"1"}` {
		t.Errorf("the token is %+v", token)
	}
	_, err := acls.Login(context.Background(), &pbacl.LoginRequest{AuthMethod: "nosuch", BearerToken: "{}"})
	if status.Code(err) != codes.PermissionDenied {
		t.Errorf("another auth method: %v", err)
	}
	mustOne(acls.Logout(context.Background(), &pbacl.LogoutRequest{Token: got.Token.SecretId}))(t)
	if _, err := acls.Logout(context.Background(), &pbacl.LogoutRequest{Token: got.Token.SecretId}); err == nil {
		t.Error("a second logout is no error")
	}
	w.stop()
	text := string(mustOne(os.ReadFile(trail))(t))
	var proven, secrets int
	for line := range strings.Lines(text) {
		var e struct {
			Payload struct {
				Request struct{ Action, Endpoint string }
				Login   struct {
					Principal string
					Accessor  string `json:"accessor_id"`
				}
			}
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		if l := e.Payload.Login; l.Accessor == got.Token.AccessorId && strings.HasPrefix(e.Payload.Request.Endpoint, "/hashicorp.consul.acl.") && l.Principal != "" {
			proven++
		}
		secrets += strings.Count(line, got.Token.SecretId)
	}
	if proven != 1 || secrets > 0 {
		t.Errorf("%d events say who has logged in, the secret is there %d times:\n%s", proven, secrets, text)
	}
}

// mustOne is must for a call with a single result besides the error.
func mustOne[T any](v T, err error) func(*testing.T) T { return must(v, 0, err) }
