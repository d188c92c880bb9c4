package localapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// openStream starts a streaming request, and returns its body after the header has arrived.
func openStream(t *testing.T, addr, path, token string) *bufio.Scanner {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, nil)
	routestest.Check(t, err)
	req.Header.Set("X-Consul-Token", token)
	resp, err := http.DefaultClient.Do(req)
	routestest.Check(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() })
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%d %s", resp.StatusCode, routestest.Text(resp.Body))
	}
	return bufio.NewScanner(resp.Body)
}

// newLogged is NewWorld with a log that agentMonitor can stream.
func newLogged(t *testing.T) (*routestest.World, *slog.Logger) {
	log, _, closer, err := logging.New(logging.Config{}, io.Discard)
	routestest.Check(t, err)
	t.Cleanup(func() { routestest.Check(t, closer.Close()) })
	log = logging.Named(log, "agent")
	return routestest.NewWorld(t, func(a *routestest.Served) {
		a.Log, a.Node.Agent.Metrics = log, telemetry.New(telemetry.Config{Hostname: "h1"})
	}), log
}

func TestMonitor_Stream(t *testing.T) {
	w, log := newLogged(t)
	addr := w.Listen(httpserver.Limits{})
	plain := openStream(t, addr, "/v1/agent/monitor", routestest.Management)
	debug := openStream(t, addr, "/v1/agent/monitor?loglevel=debug&logjson", routestest.Management)
	log.Debug("first", "k", 1)
	log.Info("second", "token", logging.Secret("s3cret"))
	if !plain.Scan() || !strings.HasSuffix(plain.Text(), "Z [INFO]  agent: second: token=<hidden>") {
		t.Errorf("%q %v", plain.Text(), plain.Err())
	}
	for _, want := range []string{"first", "second"} {
		var line map[string]any
		if !debug.Scan() || json.Unmarshal(debug.Bytes(), &line) != nil || line["@message"] != want {
			t.Errorf("%q %v", debug.Text(), debug.Err())
		}
	}
}

func TestMonitor_PermissionRevoked(t *testing.T) {
	t.Parallel()
	w, log := newLogged(t)
	reader := w.Token("reader", `agent "n1" { policy = "read" }`)
	lines := openStream(t, w.Listen(httpserver.Limits{}), "/v1/agent/monitor", reader)
	log.Info("seen")
	if !lines.Scan() {
		t.Fatal(lines.Err())
	}
	var policy struct{ ID string }
	w.Must("GET", "/v1/acl/policy/name/reader", "", &policy)
	w.Must("PUT", "/v1/acl/policy/"+policy.ID, `{"Name":"reader","Rules":""}`, nil)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for lines.Scan() {
		}
	}()
	select {
	case <-ended:
	case <-time.After(routestest.Timeout):
		t.Error("the stream outlives the permission")
	}
}

func TestMonitor_Invalid(t *testing.T) {
	w, log := newLogged(t)
	rec := w.Call("GET", "/v1/agent/monitor?loglevel=bogus", "", routestest.AsManagement)
	if rec.Code != 400 || rec.Body.String() != "Unknown log level: bogus" {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
	for {
		f, err := logging.Follow(log, slog.LevelInfo, false)
		if err != nil {
			break
		}
		t.Cleanup(f.Close)
	}
	if rec := w.Call("GET", "/v1/agent/monitor", "", routestest.AsManagement); rec.Code != 429 {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
}

func TestMetrics(t *testing.T) {
	w, _ := newLogged(t)
	w.API.Node.Agent.Metrics.Count("raft.apply", 2)
	var sum telemetry.Summary
	w.Must("GET", "/v1/agent/metrics", "", &sum)
	if len(sum.Counters) != 1 || sum.Counters[0].Name != "consul.raft.apply" {
		t.Errorf("%+v", sum)
	}
	named := false
	for _, g := range sum.Gauges {
		named = named || g.Name == "consul.h1.runtime.alloc_bytes"
	}
	if !named {
		t.Errorf("gauges %v", sum.Gauges)
	}
	rec := w.Call("GET", "/v1/agent/metrics?format=prometheus", "", routestest.AsManagement)
	if rec.Code != 200 || rec.Header().Get("Content-Type") != string(telemetry.Text) || !strings.Contains(rec.Body.String(), "\nconsul_raft_apply 2\n") {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
	lines := openStream(t, w.Listen(httpserver.Limits{}), "/v1/agent/metrics/stream", routestest.Management)
	lines.Buffer(nil, 1<<20)
	if !lines.Scan() || json.Unmarshal(lines.Bytes(), &sum) != nil || len(sum.Gauges) == 0 {
		t.Errorf("%q %v", lines.Text(), lines.Err())
	}
}

// Scrapers such as Prometheus request metrics without ?format.
func TestMetrics_ScraperFormat(t *testing.T) {
	w, _ := newLogged(t)
	w.API.Node.Agent.Metrics.Count("raft.apply", 2)
	for _, tc := range []struct{ name, path, accept, want string }{
		{"any format", "", "*/*", "application/json"},
		{"a browser", "", "text/html,text/plain;q=0.8", "application/json"},
		{"Prometheus", "", "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,text/plain;version=0.0.4;q=0.3,*/*;q=0.2", string(telemetry.Text)},
		{"OpenMetrics only", "", "application/openmetrics-text; version=1.0.0", string(telemetry.OpenMetrics)},
		{"OpenMetrics with a format parameter", "?format=prometheus", "application/openmetrics-text", string(telemetry.OpenMetrics)},
		{"the format alone", "?format=prometheus", "application/json", string(telemetry.Text)},
		{"nonsense", "", ";;,text/", "application/json"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			rec := w.Call("GET", "/v1/agent/metrics"+tc.path, "", routestest.AsManagement, "Accept: "+tc.accept)
			if got := rec.Header().Get("Content-Type"); rec.Code != 200 || got != tc.want {
				t.Errorf("%d %s, want %s", rec.Code, got, tc.want)
			}
		})
	}
}

func TestHost(t *testing.T) {
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Node.Agent.DataDir = t.TempDir() })
	var host map[string]any
	w.Must("GET", "/v1/agent/host", "", &host)
	for _, key := range []string{"Memory", "CPU", "Host", "Disk", "CollectionTime", "Errors"} {
		if host[key] == nil {
			t.Errorf("no %s in %v", key, host)
		}
	}
}

// Certificates of services are listed for callers with service:read.
func TestCertificates_OfServices(t *testing.T) {
	w := routestest.NewWorld(t, func(a *routestest.Served) {
		a.Node.Agent.Certificates = func(context.Context) []localapi.Certificate {
			soon := time.Now().Add(time.Hour)
			return []localapi.Certificate{
				{ID: "https", Type: localapi.AgentCertificate, NotAfter: soon},
				{ID: "web", Name: "web", Type: localapi.LeafCertificate, NotAfter: soon, Scope: tenancy.Default},
				{ID: "db", Name: "db", Type: localapi.LeafCertificate, NotAfter: soon, Scope: tenancy.Default},
			}
		}
	})
	token := w.Token("observer", `agent "n1" { policy = "read" } service "web" { policy = "read" }`)
	for _, tc := range []struct {
		token, listed string
		filtered      string
	}{
		{routestest.Management, "https web db", ""},
		{token, "https web", "true"},
	} {
		rec := w.Call("GET", "/v1/agent/metrics/certificates", "", "X-Consul-Token: "+tc.token)
		var report struct {
			Certificates []struct{ ID string }
			Summary      struct{ Total int }
		}
		routestest.Check(t, json.Unmarshal(rec.Body.Bytes(), &report))
		var ids []string
		for _, c := range report.Certificates {
			ids = append(ids, c.ID)
		}
		if got := strings.Join(ids, " "); got != tc.listed || report.Summary.Total != len(ids) || rec.Header().Get("X-Consul-Results-Filtered-By-ACLs") != tc.filtered {
			t.Errorf("got %q of %d, %v", got, report.Summary.Total, rec.Header())
		}
	}
}

func TestCertificates_TelemetryOff(t *testing.T) {
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Node.Agent.Certificates = nil })
	if rec := w.Call("GET", "/v1/agent/metrics/certificates", "", routestest.AsManagement); rec.Code != http.StatusNotFound || !strings.Contains(rec.Body.String(), "telemetry.certificate.enabled") {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
}
