package httpserver

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// An HTTP/2 connection keeps no headers of its responses: each block can be decoded without those before it.
func TestServer_NoHeaderTable(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Consul-Index", "7") })
	srv := httptest.NewUnstartedServer(nil)
	srv.Config = NewServer(handler, Limits{}, slog.New(slog.DiscardHandler))
	srv.Config.Protocols.SetUnencryptedHTTP2(true)
	srv.Start()
	defer srv.Close()
	conn, err := net.Dial("tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))

	var request bytes.Buffer
	for _, f := range []hpack.HeaderField{{Name: ":method", Value: "GET"}, {Name: ":scheme", Value: "http"}, {Name: ":path", Value: "/"}} {
		_ = hpack.NewEncoder(&request).WriteField(f)
	}
	framer := http2.NewFramer(conn, conn)
	_, _ = io.WriteString(conn, http2.ClientPreface) // ReadFrame returns the errors of the connection
	_ = framer.WriteSettings()
	for _, id := range []uint32{1, 3} {
		_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: request.Bytes(), EndStream: true, EndHeaders: true})
		var response *http2.HeadersFrame
		for response == nil {
			frame, err := framer.ReadFrame()
			if err != nil {
				t.Fatal(err)
			}
			response, _ = frame.(*http2.HeadersFrame)
		}
		if _, err := hpack.NewDecoder(4096, nil).DecodeFull(response.HeaderBlockFragment()); err != nil {
			t.Errorf("the response on stream %d needs a table: %v", id, err)
		}
	}
}
