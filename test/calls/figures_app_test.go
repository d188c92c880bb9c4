//go:build linux && (ci || release)

package calls

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/test/support/harness"
)

// behaviour is what an application does with a call.
type behaviour struct {
	every    int64 // it affects one of so many calls; 0 is all
	delay    time.Duration
	status   int
	code     codes.Code
	trailers bool // the code follows the response's headers
	abort    bool // HTTP: the connection is closed
	endless  bool // the response is a stream
}

// faultyApp is an application in the test's process, with its port in a task.
type faultyApp struct {
	close     func()
	drain     func() // as after SIGTERM
	behaviour atomic.Pointer[behaviour]
	calls     atomic.Int64
}

func newFaultyApp(t *testing.T, k *harness.Task, isGRPC bool) *faultyApp {
	l := listenIn(t, k)
	a := &faultyApp{}
	if isGRPC {
		server := grpc.NewServer(grpc.UnknownServiceHandler(a.serveGRPC))
		a.close, a.drain = server.Stop, server.GracefulStop
		go server.Serve(l)
	} else {
		server := &http.Server{Handler: a}
		a.close, a.drain = func() { server.Close() }, func() { server.Shutdown(t.Context()) }
		go server.Serve(l)
	}
	t.Cleanup(a.close)
	return a
}

// next returns the behaviour for a call, after its delay.
func (a *faultyApp) next() behaviour {
	b := a.behaviour.Load()
	if b == nil || a.calls.Add(1)%max(b.every, 1) != 0 {
		return behaviour{}
	}
	<-time.After(b.delay)
	return *b
}

func (a *faultyApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b := a.next()
	if b.abort {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(max(b.status, http.StatusOK))
	if io.WriteString(w, "ok"); b.endless {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}
}

func (a *faultyApp) serveGRPC(_ any, stream grpc.ServerStream) error {
	stream.RecvMsg(&wrapperspb.StringValue{})
	b := a.next()
	if b.trailers {
		stream.SendHeader(nil)
	}
	if b.code != codes.OK {
		return status.Error(b.code, "as the test has chosen")
	}
	if stream.SendMsg(wrapperspb.String("ok")); b.endless {
		<-stream.Context().Done()
	}
	return nil
}

// generator makes calls at a constant rate, and records their results as an application would.
type generator struct {
	call func(context.Context) bool

	mu      sync.Mutex // guards results
	results []generated
}

type generated struct {
	ended time.Time
	ok    bool
}

// newGenerator returns a generator whose calls read the start of a response. A client error is a successful call.
func newGenerator(t *testing.T, dial dialFunc, isGRPC, keepAlive bool) *generator {
	const addr = "localhost"
	if isGRPC {
		channel := dialGRPC(addr, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }))
		t.Cleanup(func() { channel.Close() })
		return &generator{call: func(ctx context.Context) bool {
			stream, err := channel.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, callMethod)
			if err != nil {
				return false
			}
			stream.SendMsg(wrapperspb.String(""))
			stream.CloseSend()
			if err := stream.RecvMsg(&wrapperspb.StringValue{}); err != nil {
				return status.Code(err) == codes.NotFound
			}
			stream.RecvMsg(&wrapperspb.StringValue{})
			return true
		}}
	}
	client := dial.httpClient(t, keepAlive)
	return &generator{call: func(ctx context.Context) bool {
		request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr, nil) // the client would retry a GET
		response, err := client.Do(request)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		io.Copy(io.Discard, response.Body)
		return response.StatusCode == http.StatusOK || response.StatusCode == http.StatusNotFound
	}}
}

const callInterval = time.Second / 5

// run makes a call in each callInterval until ctx ends.
func (g *generator) run(ctx context.Context, deadline time.Duration) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for tick := time.Tick(callInterval); ctx.Err() == nil; <-tick {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, deadline)
			defer cancel()
			g.record(ctx)
		})
	}
}

func (g *generator) record(ctx context.Context) bool {
	ok := g.call(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.results = append(g.results, generated{time.Now(), ok})
	return ok
}

// success returns the percentage of successful calls among those that ended in a period.
func (g *generator) success(from, until time.Time) float64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	var ok, all float64
	for _, r := range g.results {
		if r.ended.After(from) && r.ended.Before(until) {
			if all++; r.ok {
				ok++
			}
		}
	}
	return 100 * ok / max(all, 1)
}
