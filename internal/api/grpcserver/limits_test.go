package grpcserver

import (
	"context"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/acl"
)

// longCall returns a method that responds once and continues until the client ends the call.
func longCall(method, permission string) Method {
	return Stream("/test.Rows/"+method, permission, "test", func(c *Call, q *word) error {
		if err := c.SendMsg(q); err != nil {
			return err
		}
		<-c.Context().Done()
		return c.Context().Err()
	})
}

// startCall starts a call, and returns its first status.
func startCall(t *testing.T, conn *grpc.ClientConn, method, token string) codes.Code {
	t.Helper()
	stream, err := conn.NewStream(with(t, token), &grpc.StreamDesc{ServerStreams: true}, "/test.Rows/"+method)
	if err == nil {
		_ = stream.SendMsg(&word{"hello"}) // errors are reported by the response
		err = stream.RecvMsg(&word{})
	}
	return status.Code(err)
}

// everyToken resolves all tokens except those of unauthenticated clients.
func everyToken(_ context.Context, secret logging.Secret) (acl.Caller, error) {
	switch secret {
	case "":
		return acl.Caller{AccessorID: acl.AnonymousAccessor, Authorizer: acl.AllowAll()}, nil
	case "wrong":
		return acl.Caller{}, acl.ErrNotFound
	}
	return acl.Caller{AccessorID: "a", Authorizer: acl.AllowAll()}, nil
}

// Many tasks may share an address.
func TestLimits_AuthenticatedCallsOfAnAddress(t *testing.T) {
	api := &API{Server: true, Resolver: resolverFunc(everyToken), Rows: []Method{longCall("Known", "token: tells nothing"), longCall("Open", "none: everybody may")}}
	connect := serveRowsTo(t, api, 3)
	api.unauthenticated.PerSource, api.unauthenticated.Shared = 2, 0
	for range 10 {
		if code := startCall(t, connect(), "Known", "good"); code != codes.OK {
			t.Fatalf("a task: %v", code)
		}
	}
	one := connect()
	for _, c := range []struct {
		method, token string
		want          codes.Code
	}{
		{"Known", "wrong", codes.Unauthenticated},
		{"Known", "", codes.OK},
		{"Open", "good", codes.OK},
		{"Open", "", codes.Unavailable},
		{"Known", "good", codes.Unavailable}, // until an unauthenticated call ends: tokens are looked up only within the quota
	} {
		if code := startCall(t, one, c.method, c.token); code != c.want {
			t.Errorf("%s with token %q: %v, want %v", c.method, c.token, code, c.want)
		}
	}
}

// Dataplane clients leave a full server permanently. If all servers were full, clients would have no server left.
func TestLimits_FullServer(t *testing.T) {
	room := true
	api := &API{
		Server: true, Resolver: resolverFunc(everyToken), Rows: []Method{longCall("Known", "token: tells nothing")},
		MaxStreams: 2, OthersHaveCapacity: func(context.Context) bool { return room }, Metrics: telemetry.New(telemetry.Config{}),
	}
	conn := serveRows(t, api)
	for _, want := range []codes.Code{codes.OK, codes.OK, codes.ResourceExhausted} {
		if code := startCall(t, conn, "Known", "good"); code != want {
			t.Errorf("got %v, want %v", code, want)
		}
	}
	if api.HasCapacity() {
		t.Error("it has room for callers of others")
	}
	room = false
	if code := startCall(t, conn, "Known", "good"); code != codes.OK {
		t.Errorf("while all are full: %v", code)
	}
	api.UpdateGauges()
	var text strings.Builder
	if err := api.Metrics.WritePrometheus(&text, telemetry.Text); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`consul_grpc_server_connections{server_type="external"} 1`, `consul_grpc_server_connection_count{server_type="external"} 1`,
		`consul_grpc_server_streams{server_type="external"} 3`, `consul_grpc_server_stream_count{server_type="external"} 4`,
		`consul_xds_server_streams{version="v3"} 0`, `consul_xds_server_idealStreamsMax 2`, `consul_xds_server_streamDrained 1`,
	} {
		if !strings.Contains(text.String(), want+"\n") {
			t.Errorf("metrics lack %s", want)
		}
	}
}

// Each message is kept in memory completely before it can be checked.
func TestAttack_ConcurrentAnonymousMessages(t *testing.T) {
	api := &API{Server: true, Resolver: resolverFunc(everyToken), Rows: []Method{
		Unary("/test.Rows/Open", "none: everybody may", "test", func(_ *Call, q *word) (*word, error) { return q, nil }),
	}}
	connect := serveRowsTo(t, api, 0)
	silent := connect()
	for range streamsPerConn {
		if _, err := silent.NewStream(with(t, ""), &grpc.StreamDesc{ClientStreams: true}, "/test.Rows/Open"); err != nil {
			t.Fatal(err)
		}
	}
	running, waiting := 0, 0
	for running+waiting < streamsPerConn {
		runtime.Gosched()
		running, waiting, _ = api.readQueue.Stats()
	}
	if running > limit.DefaultSlots/8 {
		t.Errorf("%d messages of one source are being read", running)
	}
}
