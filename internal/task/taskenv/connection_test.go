package taskenv

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// timeoutRecorder is a RoundTripper that records the timeout of a request and fails.
type timeoutRecorder struct{ timeout time.Duration }

func (r *timeoutRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	if end, ok := request.Context().Deadline(); ok {
		r.timeout = time.Until(end)
	}
	return nil, errors.New("no response")
}

// A host can fail without closing its connections.
func TestConnection_BlockingQueriesTimeOut(t *testing.T) {
	for wait, limit := range map[time.Duration]time.Duration{45 * time.Second: RequestTimeout, 8 * time.Minute: 9 * time.Minute} {
		recorder := &timeoutRecorder{}
		client, err := (&Connection{config: &ecsconfig.Config{}, transport: recorder}).BlockingClient(wait)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := client.Connect().CARoots(nil); err == nil || recorder.timeout <= wait || recorder.timeout > limit {
			t.Errorf("a query that waits for %v has the timeout %v, want up to %v; error: %v", wait, recorder.timeout, limit, err)
		}
	}
}

func TestConnection_Protocol(t *testing.T) {
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "%q", r.Proto) }))
	srv.EnableHTTP2 = true
	srv.StartTLS()
	defer srv.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
	for want, open := range map[string]func(*ecsconfig.Config) (*Connection, error){"HTTP/2.0": Connect, "HTTP/1.1": ConnectHTTP1} {
		conn, err := open(&ecsconfig.Config{ConsulHTTPAddr: srv.URL, HTTPSCA: string(ca)})
		if err != nil {
			t.Fatal(err)
		}
		servers, err := conn.Client("")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := servers.Status().Leader(); got != want {
			t.Errorf("protocol = %q, %v, want %s", got, err, want)
		}
	}
}
