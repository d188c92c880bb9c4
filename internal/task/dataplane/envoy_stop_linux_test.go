package dataplane_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestEnvoyStop(t *testing.T) {
	tier.In(t, "ci:envoy")
	envoy, server := realenvoy.Path(t), localserver.Start(t)
	client := server.Client(t)
	testkit.Eventually(t, "a write", func() bool { _, err := client.KV().Put(&api.KVPair{Key: "ready"}, nil); return err == nil })
	for name, run := range map[string]func(withEnvoy, builtIn *move){
		"moves callers":    movesCallers,
		"finishes request": finishesRequest,
		"flushes download": func(e, b *move) { flushes(b, e) },
		"flushes upload":   flushes,
	} {
		t.Run(name, func(t *testing.T) {
			run(&move{T: t, server: server, client: client, envoy: envoy, drain: 30}, &move{T: t, server: server, client: client})
		})
	}
}

// connect starts the proxies of a caller and of an application, and returns the address of the upstream.
func connect(from, to *move, protocol string, port int) (caller, callee *started, upstream string) {
	source, service := fmt.Sprint("web-", port), fmt.Sprint("api-", port)
	to.write(object{"Kind": "service-defaults", "Name": service, "Protocol": protocol})
	to.write(object{"Kind": "service-intentions", "Name": service, "Sources": []object{{"Name": source, "Action": "allow"}}})
	callee = to.start(service, port, dataplane.Names{})
	local := testkit.FreePort(from.T)
	caller = from.start(source, 1, dataplane.Names{}, api.Upstream{DestinationName: service, LocalBindPort: local})
	return caller, callee, fmt.Sprint("127.0.0.1:", local)
}

// movesCallers has an HTTP/2 connection that the caller's proxy cannot move.
func movesCallers(m, builtIn *move) {
	_, old, upstream := connect(builtIn, m, "http2", m.application("127.0.0.1", "old"))
	transport := &http.Transport{Protocols: &http.Protocols{}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	reaches := func(name string) bool {
		text, err := post(&http.Client{Transport: transport}, "http://"+upstream)
		must(m, err)
		return strings.HasPrefix(text, name)
	}
	reaches("old")
	if dataplane.MoveCallers(m.Context(), old.ready, "other") == nil {
		m.Error("MoveCallers() succeeds for the proxy of another task")
	}
	builtIn.start(old.Proxy.DestinationServiceName, m.application("127.0.0.1", "new"), dataplane.Names{})
	m.register(old.AgentService, api.HealthCritical)
	must(m, dataplane.MoveCallers(m.Context(), old.ready, old.ID))
	testkit.Eventually(m, "a call to the new instance", func() bool { return reaches("new") })
	_, err := post(http.DefaultClient, "http://"+old.ready+"/ready")
	must(m, err)
}

// open returns both ends of a connection through the mesh, on which the client has sent a request.
func open(from, to *move, protocol, request string) (caller, callee *started, client, server net.Conn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(to, err)
	defer l.Close()
	caller, callee, upstream := connect(from, to, protocol, l.Addr().(*net.TCPAddr).Port)
	client, err = net.Dial("tcp", upstream)
	must(to, err)
	_, err = io.WriteString(client, request)
	must(to, err)
	must(to, l.SetDeadline(time.Now().Add(time.Minute)))
	server, err = l.Accept()
	must(to, err)
	to.Cleanup(func() { _, _ = client.Close(), server.Close() })
	_, err = io.ReadFull(server, make([]byte, len(request)))
	must(to, err)
	return caller, callee, client, server
}

// stopWithSlowPeer stops a dataplane, and gives it the time to exit too early.
func (s *started) stopWithSlowPeer() {
	s.stop()
	select {
	case <-s.ended:
	case <-time.After(700 * time.Millisecond):
	}
}

// finishesRequest has a request without a response at the stop, as in a gateway.
func finishesRequest(m, builtIn *move) {
	_, callee, client, server := open(builtIn, m, "http", "GET / HTTP/1.1\r\nHost: api\r\nConnection: close\r\n\r\n")
	callee.stopWithSlowPeer()
	_, err := io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlate")
	must(m, err)
	const want = "HTTP/1.1 200"
	if got, err := io.ReadAll(io.LimitReader(client, int64(len(want)))); string(got) != want {
		m.Errorf("the response is %q, %v, want %q", got, err, want)
	}
}

// flushes has an application with Envoy that fills all buffers and exits.
func flushes(from, to *move) {
	caller, stopping, receiver, sender := open(from, to, "tcp", "\x00")
	if from.envoy != "" {
		stopping, receiver, sender = caller, sender, receiver
	}
	must(to, sender.SetWriteDeadline(time.Now().Add(300*time.Millisecond)))
	sent, _ := sender.Write(make([]byte, 128<<20))
	must(to, sender.Close())
	stopping.stopWithSlowPeer()
	if got, err := io.Copy(io.Discard, receiver); got != int64(sent) || err != nil {
		to.Errorf("received %d bytes, %v, want %d", got, err, sent)
	}
	select {
	case <-stopping.ended:
	case <-time.After(15 * time.Second):
		to.Error("the dataplane waits for an idle connection")
	}
}
