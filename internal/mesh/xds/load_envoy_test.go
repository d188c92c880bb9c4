package xds

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	ports "github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// runtimeOf returns the part of a bootstrap with the runtime keys of a kind of proxy.
func runtimeOf(kind catalog.Kind) map[string]any {
	layer := map[string]any{"name": "base", "static_layer": envoyconfig.Runtime(string(kind))}
	return map[string]any{"layered_runtime": map[string]any{"layers": []any{layer}}}
}

func dialEnvoy(t *testing.T, address string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(callTimeout))
	return conn
}

// frameClient makes gRPC calls over one connection. Unlike a library it neither retries nor reconnects, and opens no window.
// A failed write shows in the next read.
type frameClient struct {
	*http2.Framer
	out   *bufio.Writer
	calls uint32
}

func newFrameClient(t *testing.T, address string) *frameClient {
	conn := dialEnvoy(t, address)
	out := bufio.NewWriterSize(conn, 1<<20)
	c := &frameClient{Framer: http2.NewFramer(out, conn), out: out}
	c.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	_, _ = out.WriteString(http2.ClientPreface)
	_ = c.WriteSettings()
	return c
}

// start queues a call with more names and values of headers, and returns its stream.
func (c *frameClient) start(path string, more ...string) uint32 {
	fields := []string{":method", "POST", ":scheme", "http", ":authority", "shop", ":path", path, "content-type", "application/grpc"}
	fields = append(fields, more...)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for i := 0; i < len(fields); i += 2 {
		_ = encoder.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1], Sensitive: true})
	}
	stream := 2*c.calls + 1
	c.calls++
	_ = c.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: block.Bytes(), EndHeaders: true, EndStream: true})
	return stream
}

// await returns an error unless n calls succeed, counted from a stream on.
func (c *frameClient) await(first uint32, n int) error {
	_ = c.out.Flush()
	for n > 0 {
		frame, err := c.ReadFrame()
		if err != nil {
			return err
		}
		switch f := frame.(type) {
		case *http2.GoAwayFrame:
			return fmt.Errorf("GOAWAY %v", f.ErrCode)
		case *http2.MetaHeadersFrame:
			if f.StreamID < first {
				continue
			}
			if !strings.Contains(fmt.Sprint(f.Fields), `"grpc-status" = "0"`) {
				return fmt.Errorf("response %v", f.Fields)
			}
			n--
		}
	}
	return nil
}

// callAfterCancellations returns the error of a call that follows more cancelled ones than Envoy allows by default.
func callAfterCancellations(t *testing.T, address string) error {
	c := newFrameClient(t, address)
	for range 1500 {
		_ = c.WriteRSTStream(c.start("/shop/Wait"), http2.ErrCodeCancel)
	}
	return c.await(c.start("/shop/Get"), 1)
}

const burstCalls = 600

// grpcInstance returns a server with a limit of streams. Its method Burst returns once burstCalls calls have arrived.
func grpcInstance(t *testing.T, streams uint32) proxycfg.Endpoint {
	var arrived atomic.Int64
	together := make(chan struct{})
	server := grpc.NewServer(grpc.MaxConcurrentStreams(streams), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) (err error) {
		switch method, _ := grpc.MethodFromServerStream(s); method {
		case "/shop/Wait":
			<-s.Context().Done()
		case "/shop/Download":
			for err == nil {
				err = s.SendMsg(wrapperspb.Bytes(make([]byte, 64<<10)))
			}
		case "/shop/Burst":
			if arrived.Add(1) == burstCalls {
				close(together)
			}
			select {
			case <-together:
			case <-s.Context().Done():
			}
		}
		return err
	}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return instanceAt(l.Addr())
}

func TestEnvoyLoad_HTTP2(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	for _, side := range []struct {
		listener, cluster string
		streams           uint32
	}{{"the public listener", localApp, 20}, {"an upstream's listener", "stock", 100}} {
		all, addresses := serveAll(t, proxycfg.GRPC, grpcInstance(t, side.streams))
		envoy, address := startStatic(t, all, runtimeOf(catalog.KindConnectProxy)), addresses[side.listener]
		t.Run("more calls than the server allows, "+side.listener, func(t *testing.T) {
			c := newFrameClient(t, address)
			for range burstCalls {
				c.start("/shop/Burst")
			}
			if err := c.await(1, burstCalls); err != nil {
				t.Error(err)
			}
		})
		t.Run("a stream that is not read, "+side.listener, func(t *testing.T) {
			c, stats := newFrameClient(t, address), "^cluster."+side.cluster+".*upstream_"
			c.start("/shop/Download")
			_ = c.out.Flush()
			testkit.Eventually(t, "Envoy stops reading", func() bool { return envoy.number(t, stats+"flow_control_paused_reading_total") > 0 })
			if got := envoy.number(t, stats+"cx_rx_bytes_total"); got > 4<<20 {
				t.Errorf("Envoy has read %d bytes, want at most 4 MiB", got)
			}
		})
		t.Run("a call after an invalid one, "+side.listener, func(t *testing.T) {
			c := newFrameClient(t, address)
			c.start("/shop/Get", "x-name", "a\nb")
			if err := c.await(c.start("/shop/Get"), 1); err != nil {
				t.Error(err)
			}
		})
		t.Run("a call after many cancelled ones, "+side.listener, func(t *testing.T) {
			if err := callAfterCancellations(t, address); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestEnvoyLoad_Gateway(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	gateway, port := apiGateway(ports.VirtualHost{Domains: []string{"*"}, Routes: []ports.Route{toStock("/shop", nil)}}), takePorts(t, 1)[0]
	gateway.Proxy.Address, gateway.Ports[0].Port = "127.0.0.1", port
	calls(stock(func(u *proxycfg.Upstream) {
		u.Protocol, u.Endpoints = proxycfg.GRPC, []proxycfg.Endpoint{grpcInstance(t, 100)}
	}))(gateway)
	all, err := build(gateway, Version{})
	if err != nil {
		t.Fatal(err)
	}
	envoy, address := startStatic(t, all, runtimeOf(catalog.KindAPIGateway)), fmt.Sprint("127.0.0.1:", port)

	conn := dialEnvoy(t, address)
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n")
	if got, err := io.ReadAll(conn); err != nil || !bytes.HasPrefix(got, []byte("HTTP/1.1 404")) {
		t.Errorf("response = %q, %v; want 404", got, err)
	}
	if envoy.number(t, "^http.ingress.*delayed_close_timeout") > 0 {
		t.Error("the gateway waited for the close timeout after its own response")
	}

	c := newFrameClient(t, address)
	if err := c.await(c.start("/shop/Get"), 1); err != nil {
		t.Fatal(err)
	}
	if callAfterCancellations(t, address) == nil {
		t.Error("the gateway accepts any number of resets")
	}
}

// The application responds first, and then reads the request.
func TestEnvoyLoad_EarlyResponse(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	const size = 1 << 20
	received := make(chan int64, 1)
	all, addresses := serveAll(t, proxycfg.HTTP, httpInstance(t, func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		_ = control.EnableFullDuplex()
		w.Header().Set("Content-Length", "0")
		w.WriteHeader(http.StatusAccepted)
		_ = control.Flush()
		n, _ := io.Copy(io.Discard, r.Body)
		received <- n
	}))
	startStatic(t, all, nil)
	delete(addresses, "an exposed path")
	for name, address := range addresses {
		for header, body := range map[string]int{
			fmt.Sprint("Content-Length: ", size): size,
			// These are streamed, so the response needs no body.
			fmt.Sprint("Content-Length: ", size+1): 0, "Transfer-Encoding: chunked": 0, "Content-Length: 1\r\nExpect: 100-continue": 0,
		} {
			if got := raw(t, address, "POST / HTTP/1.1\r\nHost: shop\r\n"+header+"\r\n\r\n"+strings.Repeat("a", body)); got != "202 " {
				t.Fatalf("%s, %q: response = %q, want 202", name, header, got)
			}
			if got := <-received; got != int64(body) {
				t.Errorf("%s, %q: the application has read %d bytes, want %d", name, header, got, body)
			}
		}
	}
}
