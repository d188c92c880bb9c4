package dev

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestDemoService_ResponseWithAndWithoutUpstream(t *testing.T) {
	api := httptest.NewServer((&demoService{name: "api"}).handler())
	defer api.Close()
	web := httptest.NewServer((&demoService{name: "web", upstream: "api=" + strings.TrimPrefix(api.URL, "http://")}).handler())
	defer web.Close()
	get := func(path string) (int, string) {
		w := httptest.NewRecorder()
		resp, err := http.Get(web.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		_, _ = w.Body.ReadFrom(resp.Body)
		return resp.StatusCode, w.Body.String()
	}
	if code, text := get("/"); code != http.StatusOK || text != "Hello from web.\n" {
		t.Errorf("/: %d %q", code, text)
	}
	if code, text := get("/api"); code != http.StatusOK || text != "api says: Hello from api.\n" {
		t.Errorf("/api: %d %q", code, text)
	}
	api.Close()
	if code, text := get("/api"); code != http.StatusBadGateway || !strings.HasPrefix(text, "web cannot call api: ") {
		t.Errorf("/api without api: %d %q", code, text)
	}
}

func TestDemoService_Faults(t *testing.T) {
	s := &service{name: "api", dir: t.TempDir()}
	server := httptest.NewServer((&demoService{name: s.name, faultFile: s.faultFile()}).handler())
	defer server.Close()
	for fault, want := range map[string]int{"errors": 1, "hang": 3, "none": 0, "fire": 0} {
		s.setFault(fault)
		caller, failed := newCaller(false), 0
		if fault == "hang" {
			caller.Timeout = 50 * time.Millisecond
		}
		for range 3 {
			if _, err := call(t.Context(), caller, server.URL); err != nil {
				failed++
			}
		}
		if failed != want {
			t.Errorf("with the fault %s, %d of 3 calls failed, want %d", fault, failed, want)
		}
	}
}

func TestSidecar_ProxyArguments(t *testing.T) {
	file := filepath.Join(t.TempDir(), "envoy-bootstrap.json")
	bootstrap := `{"node": {"id": "web-1-sidecar-proxy", "cluster": "web", "metadata": {"namespace": "team-1", "partition": "demo"}}}`
	if err := os.WriteFile(file, []byte(bootstrap), 0o600); err != nil {
		t.Fatal(err)
	}
	args, err := proxyArgs(file)
	want := "consul connect proxy -proxy-id web-1-sidecar-proxy -namespace team-1 -partition demo -token-file " + filepath.Join(filepath.Dir(file), "service-token")
	if err != nil || strings.Join(args, " ") != want {
		t.Errorf("got %q, %v", args, err)
	}
	if _, err := proxyArgs(file + "x"); err == nil {
		t.Error("a bootstrap that is not there gives no error")
	}
}

func TestCaller_ReportsClosedConnection(t *testing.T) {
	server := httptest.NewServer((&demoService{name: "api"}).handler())
	defer server.Close()
	held, fresh := newCaller(true), newCaller(false)
	defer held.CloseIdleConnections()
	for range 2 {
		if _, err := call(t.Context(), held, server.URL); err != nil {
			t.Fatal(err)
		}
	}
	server.CloseClientConnections()
	if _, err := callUntil(t.Context(), held, server.URL, true); err != nil {
		t.Error(err)
	}
	if _, err := call(t.Context(), fresh, server.URL); err != nil {
		t.Errorf("a caller with connections of one call: %v", err)
	}
}

func TestTraffic_FailedCalls(t *testing.T) {
	server := httptest.NewServer((&demoService{name: "api"}).handler())
	defer server.Close()
	calls := startTraffic(t.Context(), server.URL, 2)
	await := func(what string, holds func() bool) {
		t.Helper()
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for late := time.After(20 * time.Second); !holds(); {
			select {
			case <-tick.C:
			case <-late:
				t.Fatal("waited for " + what)
			}
		}
	}
	await("calls", func() bool { return calls.calls.Load() > 10 })
	if n := calls.failed.Load(); n > 0 {
		t.Errorf("%d calls failed", n)
	}
	server.CloseClientConnections()
	await("the caller that keeps its connection", func() bool { return calls.failed.Load() > 0 })
	if err := calls.end(); err == nil || !strings.Contains(err.Error(), "calls failed, the first with: ") {
		t.Errorf("got %v", err)
	}
}

func TestWithin_TimeoutError(t *testing.T) {
	said := time.Now()
	for _, c := range []struct {
		name  string
		after time.Duration
		want  string
		fails bool
	}{
		{"before the answer was read", -time.Millisecond, "it ends immediately", false},
		{"in time", 20 * time.Millisecond, "it ends in 20 ms", false},
		{"on a busy machine", 1200 * time.Millisecond, "this machine is busy: 1.2 s", false},
		{"too late", 6 * time.Second, "", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := within("it ends", said, said, said.Add(c.after))
			if got != c.want || (err != nil) != c.fails {
				t.Errorf("%q, %v", got, err)
			}
			if err != nil && !strings.HasSuffix(err.Error(), "expected at most 5s") {
				t.Errorf("the error does not name the limit: %v", err)
			}
		})
	}
}

// TestHealthCheck_WithoutShell runs the health check of an application without a shell, which images may lack.
func TestHealthCheck_WithoutShell(t *testing.T) {
	if strings.Contains(application, "SHELL") {
		t.Error("the check of an application is for a shell")
	}
	api := httptest.NewServer((&demoService{name: "api"}).handler())
	address, sick := strings.TrimPrefix(api.URL, "http://"), filepath.Join(t.TempDir(), "sick")
	if err := healthy(t.Context(), address, sick); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile(sick, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := healthy(t.Context(), address, sick); err == nil {
		t.Error("healthy with the file")
	}
	api.Close()
	if err := healthy(t.Context(), address, sick+"2"); err == nil {
		t.Error("healthy without a listener")
	}
}

// TestEnvFile_KeepsPath sources the file in a shell with its own PATH.
func TestEnvFile_KeepsPath(t *testing.T) {
	w := &world{dir: t.TempDir(), tools: tools{bin: "/the tools"}}
	if err := w.writeEnv("env", []string{"A=b c"}); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/bin/sh", "-c", `. "$0"; echo "$PATH $A"`, w.file("env"))
	cmd.Env = []string{"PATH=/my/own"}
	if got, err := cmd.CombinedOutput(); err != nil || string(got) != "/the tools:/my/own b c\n" {
		t.Errorf("got %q, %v", got, err)
	}
}

// TestEnvFile_PartitionOfWebPage: commands without -partition list the services that the web page shows.
func TestEnvFile_PartitionOfWebPage(t *testing.T) {
	w := &world{dir: t.TempDir(), servers: []*node{{}}, opts: Options{Out: io.Discard}}
	if err := w.printAccess(); err != nil {
		t.Fatal(err)
	}
	got, err := exec.Command("/bin/sh", "-c", `. "$0"; echo "$CONSUL_PARTITION"`, w.file("env")).CombinedOutput()
	if err != nil || !strings.HasSuffix(w.page(), "?partition="+strings.TrimSpace(string(got))) {
		t.Errorf("partition %q, %v; the page is %s", got, err, w.page())
	}
}
