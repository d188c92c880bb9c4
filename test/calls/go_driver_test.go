//go:build linux && (ci || release)

package calls

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// goPool is the connections of a Go client to one address.
type goPool struct {
	call  func(ctx context.Context, id string) (instance string, err error)
	close func()
}

// serveClients runs the driver of the Go clients.
func serveClients() error {
	mux := http.NewServeMux()
	mux.Handle(goHTTP.path, &goDriver{open: openHTTPPool, sessions: map[string]goPool{}})
	mux.Handle(grpcGo.path, &goDriver{open: openGRPCPool, sessions: map[string]goPool{}})
	return http.ListenAndServe(":"+goHTTP.port, mux)
}

type goDriver struct {
	open func(addr string, keepAlive bool) goPool

	mu       sync.Mutex // guards sessions
	sessions map[string]goPool
}

func (d *goDriver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	session := r.FormValue("session")
	d.mu.Lock()
	pool, ok := d.sessions[session]
	if !ok {
		pool = d.open(net.JoinHostPort(r.FormValue("host"), r.FormValue("port")), session != "")
	}
	if session == "" || r.Method == http.MethodDelete {
		delete(d.sessions, session)
		defer pool.close()
	} else {
		d.sessions[session] = pool
	}
	d.mu.Unlock()
	if r.Method == http.MethodDelete {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	instance, err := pool.call(ctx, r.FormValue("id"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	io.WriteString(w, instance)
}

func openHTTPPool(addr string, keepAlive bool) goPool {
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: !keepAlive}}
	return goPool{close: c.CloseIdleConnections, call: func(ctx context.Context, id string) (string, error) {
		if id == "" {
			return fetch(ctx, c, http.MethodGet, "http://"+addr+"/call", "")
		}
		return fetch(ctx, c, http.MethodPost, "http://"+addr+"/call", id)
	}}
}

func openGRPCPool(addr string, _ bool) goPool {
	channel := dialGRPC(addr)
	return goPool{close: func() { channel.Close() }, call: func(ctx context.Context, id string) (string, error) {
		instance := &wrapperspb.StringValue{}
		err := channel.Invoke(ctx, callMethod, wrapperspb.String(id), instance)
		return instance.Value, err
	}}
}

func dialGRPC(addr string, options ...grpc.DialOption) *grpc.ClientConn {
	channel, err := grpc.NewClient("passthrough:///"+addr, append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		panic(err) // only for invalid options
	}
	return channel
}
