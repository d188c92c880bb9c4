//go:build linux && (ci || release)

package calls

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// counted is a service whose tables are compared with the counts of its clients. Its application responds as each request asks.
type counted struct {
	via      proxy
	protocol string
	cut      chan struct{} // makes the application cut its response off, once its client has the headers
}

func (c counted) name() string { return c.via.name + "-" + c.protocol }

// ownCount is what a client knows about one of its requests.
type ownCount struct {
	request, status, task string
	failure               string // how it has failed, if it has
}

// The clients' own counts are the oracle. Each service has two tasks, and gets calls through both proxies and a load balancer.
// The setting is turned on while the tasks run, and they report to three servers.
func TestRequests_AsClientsCount(t *testing.T) {
	tier.In(t, "release:requests")
	system := newSystem(t, harness.Config{Servers: 3})
	both := []proxy{proxies[0], proxies[2]}
	var services []counted
	var names []string
	for _, via := range both {
		for _, protocol := range []string{"http", "http2", "grpc"} {
			c := counted{via, protocol, make(chan struct{})}
			c.start(t, system)
			services = append(services, c)
			names = append(names, c.name())
		}
	}
	for _, via := range both {
		system.Start(t, idleCaller(via.callerName(), via, names...))
	}
	system.Write(t, requestPathsEntry(true, nil))

	together(t, services, counted.name, func(t *testing.T, c counted) {
		called := system.Service(c.name())
		called.AwaitSteady(t)
		dials := map[string]dialFunc{"load balancer": func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", called.LoadBalancerAddr())
		}}
		for _, via := range both {
			caller := system.Service(via.callerName())
			dials[caller.Name] = dialUpstream(t, caller.Tasks()[0], caller.Spec(), c.name())
		}
		c.awaitTables(t, system, map[string]uint64{"No task has reported a failing request.": 1})
		c.awaitTables(t, system, c.callFromAll(t, dials))
	})
}

func (c counted) start(t *testing.T, system *harness.System) {
	system.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: c.name(), Protocol: c.protocol})
	setIntention(t, system, c.name(), api.IntentionActionAllow)
	spec := idleService(c.name(), c.via, 2)
	spec.LoadBalancer = &harness.LoadBalancer{GRPC: c.protocol == "grpc", HealthInterval: 5 * time.Second, HealthPath: "/shop.Cart/Check"}
	spec.LoadBalancerPort = 20080
	called := system.Create(t, spec)
	for _, k := range called.AwaitTasks(t, 2) {
		if c.protocol == "grpc" {
			serveAskedCodes(t, k)
		} else {
			c.serveAskedStatuses(t, k)
		}
	}
	called.AwaitPassing(t, 2)
}

func (c counted) serveAskedStatuses(t *testing.T, k *harness.Task) {
	type connKey struct{}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked, _ := strconv.Atoi(r.URL.Query().Get("status"))
		w.Header().Set("Task", k.ID)
		w.WriteHeader(max(asked, http.StatusOK))
		cut := r.URL.Query().Get("cut")
		if cut == "" {
			return
		}

		http.NewResponseController(w).Flush()
		<-c.cut
		if cut == "connection" {
			r.Context().Value(connKey{}).(net.Conn).Close()
		}
		panic(http.ErrAbortHandler)
	})}
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, conn)
	}
	server.Protocols = new(http.Protocols)
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(listenIn(t, k))
	t.Cleanup(func() { server.Close() })
}

// serveAskedCodes sends the odd codes after the headers of a response, and the even ones in their place.
func serveAskedCodes(t *testing.T, k *harness.Task) {
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		var asked wrapperspb.UInt32Value
		stream.RecvMsg(&asked)
		stream.SetTrailer(metadata.Pairs("task", k.ID))
		if asked.Value == 0 || asked.Value%2 == 1 {
			stream.SendMsg(&asked)
		}
		return status.Error(codes.Code(asked.Value), "as asked")
	}))
	go server.Serve(listenIn(t, k))
	t.Cleanup(server.Stop)
}

// callFromAll returns the cells that the tables must have after its calls.
func (c counted) callFromAll(t *testing.T, dials map[string]dialFunc) map[string]uint64 {
	want := map[string]uint64{}
	for caller, dial := range dials {
		useHTTP2 := c.protocol == "http2" && caller != "load balancer"
		call := c.askStatuses(t, dial, useHTTP2)
		if c.protocol == "grpc" {
			call = askCodes(t, dial)
		}
		row := "from " + caller
		if caller == "load balancer" {
			row = "from the load balancer"
		}
		for n := range 300 {
			o := call(n)
			want[row+": "+o.status]++
			want["to revision 1: "+o.status]++
			if o.failure != "" {
				want[fmt.Sprintf("%s from %s at %s: %s", o.request, caller, o.task, o.failure)]++
			}
		}
	}
	return want
}

// cutResponse is a response that ends after its headers.
type cutResponse struct {
	status int
	ends   string // "stream" or "connection"
}

func (c counted) askStatuses(t *testing.T, dial dialFunc, useHTTP2 bool) func(n int) ownCount {
	statuses := []int{200, 201, 204, 301, 304, 401, 404, 418, 500, 502, 507}
	clients := []*http.Client{dial.httpClient(t, true), dial.httpClient(t, false)}
	// With HTTP/1 only one response is cut off, since Envoy then takes 10 s to close the connection.
	cuts := []cutResponse{{status: 206, ends: "connection"}}
	if useHTTP2 {
		cuts = append(cuts, []cutResponse{{status: 200, ends: "connection"}, {status: 200, ends: "stream"}, {status: 202, ends: "stream"}}...)
		for _, client := range clients {
			transport := client.Transport.(*http.Transport)
			transport.Protocols = new(http.Protocols)
			transport.Protocols.SetUnencryptedHTTP2(true)
		}
	}

	return func(n int) ownCount {
		asked := statuses[n%len(statuses)]
		cut := ""
		if n < len(cuts) {
			asked = cuts[n].status
			cut = cuts[n].ends
		}
		method := []string{http.MethodHead, http.MethodPost, http.MethodGet}[asked%3]
		target := fmt.Sprintf("http://shop/orders/%d/items?status=%d&cut=%s", n, asked, cut)
		request, _ := http.NewRequestWithContext(t.Context(), method, target, nil)
		response, err := clients[n%2].Transport.RoundTrip(request)
		harness.Must(t, err)
		defer response.Body.Close()
		own := ownCount{request: method + " /orders/{id}/items", status: strconv.Itoa(response.StatusCode), task: response.Header.Get("Task")}
		if cut != "" {
			c.cut <- struct{}{}
		}
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			own.failure = "truncated"
		} else if response.StatusCode >= http.StatusBadRequest {
			own.failure = own.status
		}
		return own
	}
}

func askCodes(t *testing.T, dial dialFunc) func(n int) ownCount {
	all := []codes.Code{
		codes.OK, codes.InvalidArgument, codes.NotFound, codes.Aborted, codes.Unimplemented, codes.Internal, codes.Unauthenticated,
	}
	channel := dialGRPC("localhost", grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }))
	t.Cleanup(func() { channel.Close() })
	return func(n int) ownCount {
		asked := all[n%len(all)]
		method := []string{"/shop.v1.Cart/GetByID", "/shop.v1.Cart/AddItem"}[asked%2]
		var trailer metadata.MD
		err := channel.Invoke(t.Context(), method, wrapperspb.UInt32(uint32(asked)), &wrapperspb.UInt32Value{}, grpc.Trailer(&trailer))
		own := ownCount{request: "POST " + method, status: "gRPC " + status.Code(err).String(), task: strings.Join(trailer.Get("task"), "")}
		if err != nil {
			own.failure = own.status
		}
		return own
	}
}

// awaitTables reports the smallest difference, since the statuses expire before the wait ends.
func (c counted) awaitTables(t *testing.T, system *harness.System, want map[string]uint64) {
	closest := ""
	harness.Await(t, "the tables have the clients' counts", func() error {
		var tables requesttable.Tables
		if _, err := system.API.Raw().Query("/v1/connect/requests/"+c.name(), &tables, nil); err != nil {
			return err
		}
		difference := compareCells(cellsOf(&tables), want)
		if difference == "" {
			return nil
		}
		if closest == "" || len(difference) < len(closest) {
			closest = difference
		}
		return errors.New(closest)
	})

}

func compareCells(got, want map[string]uint64) (difference string) {
	all := maps.Clone(want)
	maps.Copy(all, got)
	for _, cell := range slices.Sorted(maps.Keys(all)) {
		if got[cell] != want[cell] {
			difference += fmt.Sprintf("\n%s = %d, want %d", cell, got[cell], want[cell])
		}
	}
	return difference
}

func cellsOf(tables *requesttable.Tables) map[string]uint64 {
	cells := map[string]uint64{}
	for _, row := range tables.Statuses {
		for _, c := range row.Counts {
			cells[row.Name+": "+c.Status] = c.Count
		}
	}
	for _, row := range tables.Failing {
		for _, k := range row.Tasks {
			cells[fmt.Sprintf("%s from %s at %s: %s", row.Request(), row.From, k.Task, row.Status)] = k.Count
		}
	}
	for _, note := range tables.FailingNotes {
		cells[note]++
	}
	return cells
}
