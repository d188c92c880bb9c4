package e2e

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

func TestImport_MeshOfPublishedConsul(t *testing.T) {
	tier.In(t, "release:import")
	t.Parallel()
	moveMesh(t, &meshCluster{serverFiles: aPublishedServer(t, published(t))})
}

func TestImport_MeshWithEnvoy(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	realenvoy.Path(t)
	moveMesh(t, aMeshCluster(t, true, oldManagement, ""))
}

type meshCluster struct {
	*serverFiles
	grpc int // 0 for the built-in proxy
}

func takePorts(t *testing.T, n int) []int {
	ports, err := freeport.Take(n)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

func aMeshCluster(t *testing.T, envoy bool, management, settings string) *meshCluster {
	c := &meshCluster{}
	if envoy {
		c.grpc = takePorts(t, 1)[0]
	}
	c.serverFiles = aServer(t, management, settings, fmt.Sprintf("ports { grpc = %d }", cmp.Or(c.grpc, -1)))
	return c
}

// meshInstance is an application with its sidecar. front calls mid, which calls back; front must not call back.
type meshInstance struct {
	cluster                 *meshCluster
	name                    string
	public, allowed, denied int
	stop                    func()
}

func callPort(port int) (string, error) {
	client := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}} // a handshake for each call
	resp, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d/", port))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

func (c *meshCluster) start(t *testing.T, name string) *meshInstance {
	ports := takePorts(t, 4)
	i := &meshInstance{cluster: c, name: name, public: ports[0], allowed: ports[1], denied: ports[2]}
	next := map[string]string{"front": "mid", "mid": "back"}[name]
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		text, err := "back", error(nil)
		if next != "" {
			text, err = callPort(i.allowed)
		}
		_, _ = fmt.Fprint(w, text, map[bool]any{true: "", false: err}[err == nil])
	}))
	t.Cleanup(app.Close)
	upstreams := map[string]string{
		"mid":   fmt.Sprintf(`{"DestinationName":"back","LocalBindPort":%d}`, i.allowed),
		"front": fmt.Sprintf(`{"DestinationName":"mid","LocalBindPort":%d},{"DestinationName":"back","LocalBindPort":%d}`, i.allowed, i.denied),
	}[name]
	appPort := app.URL[strings.LastIndex(app.URL, ":")+1:]
	c.must(t, "PUT", "agent/service/register", `{"Name":%q,"Address":"127.0.0.1","Port":%s}`, name, appPort)
	c.must(t, "PUT", "agent/service/register", `{"Kind":"connect-proxy","Name":"%[1]s-proxy","Address":"127.0.0.1","Port":%d,
		"Check":{"CheckID":"%[1]s-ready","TTL":"1h"},"Proxy":{"DestinationServiceName":%[1]q,"DestinationServiceID":%[1]q,
		"LocalServicePort":%[3]s,"Config":{"bind_address":"127.0.0.1"},"Upstreams":[%s]}}`, name, i.public, appPort, upstreams)
	cmd := exec.Command(cmp.Or(c.program, filepath.Join(binaries(), "consul")), "connect", "proxy", "-proxy-id", name+"-proxy")
	cmd.Env = []string{"CONSUL_HTTP_ADDR=" + c.http, "CONSUL_HTTP_TOKEN=" + c.management}
	if c.grpc != 0 {
		cmd.Args = []string{cmd.Path, "connect", "envoy", "-bootstrap", "-proxy-id", name + "-proxy",
			"-grpc-addr", fmt.Sprintf("127.0.0.1:%d", c.grpc), "-admin-bind", fmt.Sprintf("127.0.0.1:%d", ports[3])}
		bootstrap, err := cmd.Output()
		if err != nil {
			t.Fatalf("bootstrap: %v: %s", err, bootstrap)
		}
		cmd = exec.Command(realenvoy.Path(t), "--config-yaml", string(bootstrap), "--disable-hot-restart", "--concurrency", "1")
	}
	i.stop = startProcess(t, cmd).Kill
	waitUntil(t, name+" is ready", func() bool {
		if next != "" {
			if text, _ := callPort(i.allowed); text != "back" {
				return false
			}
		}
		return i.certificate() != nil
	})
	c.must(t, "PUT", "agent/check/pass/"+name+"-ready", "")
	return i
}

// certificate returns the leaf that the sidecar presents, or nil.
func (i *meshInstance) certificate() (leaf *x509.Certificate) {
	conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", i.public), &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // the test verifies the leaf itself
		VerifyConnection:   func(s tls.ConnectionState) error { leaf = s.PeerCertificates[0]; return nil },
	})
	if err == nil {
		_ = conn.Close()
	}
	return leaf
}

// awaitLeaf waits until the active root has signed the sidecar's leaf, and checks the URI, which Consul 1.7.3 does not.
func (i *meshInstance) awaitLeaf(t *testing.T, clusterID string) {
	var list struct {
		Roots []struct {
			RootCert string
			Active   bool
		}
	}
	if err := json.Unmarshal([]byte(i.cluster.read(t, "connect/ca/roots")), &list); err != nil {
		t.Fatal(err)
	}
	active := x509.NewCertPool()
	for _, root := range list.Roots {
		if root.Active {
			active.AppendCertsFromPEM([]byte(root.RootCert))
		}
	}
	waitUntil(t, i.name+" has a leaf of the active root", func() bool {
		leaf := i.certificate()
		if leaf == nil {
			return false
		}
		if got, want := fmt.Sprint(leaf.URIs), "[spiffe://"+clusterID+".consul/ns/default/dc/dc1/svc/"+i.name+"]"; got != want {
			t.Fatalf("URIs = %s, want %s", got, want)
		}
		_, err := leaf.Verify(x509.VerifyOptions{Roots: active})
		return err == nil
	})
}

func (c *meshCluster) passing(t *testing.T, name string) int {
	return strings.Count(c.read(t, "health/connect/"+name+"?passing"), `"DestinationServiceName"`)
}

func moveMesh(t *testing.T, old *meshCluster) {
	old.must(t, "POST", "connect/intentions", `{"SourceName":"front","DestinationName":"mid","Action":"allow","SourceType":"consul"}`)
	old.must(t, "POST", "connect/intentions", `{"SourceName":"mid","DestinationName":"back","Action":"allow","SourceType":"consul"}`)
	instances := map[string]*meshInstance{}
	for _, name := range []string{"back", "mid", "front"} {
		instances[name] = old.start(t, name)
	}

	var mu sync.Mutex // held during a call, and guards front
	var calls atomic.Int64
	front, stop, stopped := instances["front"], make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for tick := time.Tick(50 * time.Millisecond); !t.Failed(); calls.Add(1) {
			select {
			case <-stop:
				return
			case <-tick:
			}
			mu.Lock()
			if text, err := callPort(front.allowed); text != "back" {
				t.Errorf("call %d = %q, %v", calls.Load(), text, err)
			}
			if text, _ := callPort(front.denied); text == "back" {
				t.Errorf("SAFETY: call %d from front to back was allowed", calls.Load())
			}
			mu.Unlock()
		}
	}()
	defer func() { close(stop); <-stopped }()
	moreCalls := func() {
		want := calls.Load() + 20
		waitUntil(t, "20 more calls", func() bool { return calls.Load() >= want || t.Failed() })
	}

	m := newMove(t, old.serverFiles, nil)
	setting := regexp.MustCompile(`connect \{.*"(.*)".*`).FindStringSubmatch(m.run(t, "shared-ca ca.json", 0))
	next := aMeshCluster(t, old.grpc != 0, newManagement, setting[0])
	m.to = next.serverFiles
	waitUntil(t, "the new CA has a root", func() bool { return strings.Contains(next.read(t, "connect/ca/roots"), "BEGIN") })
	m.run(t, "consul -mesh -yes", 1, "different roots")
	for _, c := range []*meshCluster{old, next} {
		c.consul(t, "", "connect", "ca", "set-config", "-config-file", filepath.Join(m.dir, "ca.json"))
	}
	for _, i := range instances {
		i.awaitLeaf(t, setting[1])
	}
	mirror := startProcess(t, m.command("consul", "-mesh", "-yes"))
	if err := mirror.Await("Mirroring 6 instances of the old cluster", 1); err != nil {
		t.Fatal(err)
	}
	m.run(t, "finish -yes", 1, "healthy instances", "service back: 1")
	for _, name := range []string{"mid", "front", "back"} { // with mid alone in the new cluster, each call crosses in both directions
		before := instances[name]
		instances[name] = next.start(t, name)
		instances[name].awaitLeaf(t, setting[1])
		waitUntil(t, "both clusters have both instances", func() bool { return old.passing(t, name) == 2 && next.passing(t, name) == 2 })
		moreCalls()
		mu.Lock()
		front = instances["front"]
		mu.Unlock()
		old.must(t, "PUT", "agent/check/fail/"+name+"-ready", "")
		waitUntil(t, "the old instance is drained", func() bool { return old.passing(t, name) == 1 && next.passing(t, name) == 1 })
		moreCalls()
		before.stop()
		old.must(t, "PUT", "agent/service/deregister/"+name+"-proxy", "")
		old.must(t, "PUT", "agent/service/deregister/"+name, "")
		moreCalls()
	}
	waitUntil(t, "finish would not refuse", func() bool { return m.command("finish", "-plan").Run() == nil })
	mirror.Kill()
	m.run(t, "finish -yes", 0)
	old.kill()
	for _, i := range instances {
		i.awaitLeaf(t, setting[1])
	}
	moreCalls()
	t.Logf("%d allowed and as many denied calls", calls.Load())
}

func TestImport_StoppedMirror(t *testing.T) {
	tier.In(t, "release:import")
	t.Parallel()
	m := aSharedRoot(t, aPublishedServer(t, published(t)))
	for _, f := range []*serverFiles{m.from, m.to} {
		f.must(t, "PUT", "agent/service/register", `{"Name":"web","Address":"127.0.0.1","Port":1}`)
	}
	passing := func(want int) func() bool {
		return func() bool {
			count := func(f *serverFiles) int { return strings.Count(f.read(t, "health/service/web?passing"), `"Checks"`) }
			return count(m.from) == want && count(m.to) == want
		}
	}
	mirror := startProcess(t, m.command("consul", "-mesh", "-mesh-ttl", "6s", "-yes"))
	if err := mirror.Await("Mirroring 1 instance of", 2); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "both are mirrored", passing(2))
	mirror.Kill()
	waitUntil(t, "the mirrored instances fail", passing(1))
	const problem = "has stopped syncing service instances from the Consul cluster"
	if got := m.to.read(t, "operator/attention"); !strings.Contains(got, problem) {
		t.Errorf("attention = %s, want %q", got, problem)
	}
	m.run(t, "finish -yes", 1, "no running mirror reports their health", "service web: 1")
	m.run(t, "finish -yes -from-token-file token -from http://"+m.from.http, 1, "healthy instances", "service web: 1")
	m.run(t, "finish -yes -force", 0)
	waitUntil(t, "the problem is gone", func() bool { return !m.to.hasProblem(t, problem) })
}
