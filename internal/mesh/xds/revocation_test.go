package xds

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	envoytype "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestRevocationModule_MatchesSource(t *testing.T) {
	tier.In(t, "ci:long")
	if _, err := exec.LookPath("wat2wasm"); err != nil {
		t.Skip("needs wat2wasm: the Debian package wabt has it")
	}
	got, err := exec.Command("wat2wasm", "revocation.wat", "--output=-").Output()
	if err != nil || !bytes.Equal(got, revocationModule) {
		t.Errorf("revocation.wasm differs from its source (error: %v): run go generate", err)
	}
}

// revokingSidecar returns the resources of a sidecar with an upstream.
func revokingSidecar(t *testing.T, m *Builder, r *ca.Revocations) Resources {
	t.Helper()
	all, err := m.Build(&proxycfg.Snapshot{
		Proxy: catalog.Service{
			Kind: catalog.KindConnectProxy, Scope: tenancy.Default, Address: "127.0.0.1", Port: 20000,
			Proxy: catalog.Proxy{DestinationServiceName: "api", LocalServicePort: 8080},
		},
		Upstreams: []proxycfg.Upstream{
			{Upstream: catalog.Upstream{DestinationName: "db", LocalBindPort: 5432}, Scope: tenancy.Default, Protocol: proxycfg.TCP},
		},
		Datacenter: "dc1", TrustDomain: "test.consul", Revocations: r,
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Other resources than filters can affect open connections.
func TestRevocations_ChangeOnlyFilter(t *testing.T) {
	some := &ca.Revocations{Tasks: []uint64{1}, Services: map[uint64]uint64{2: 3}}
	for _, m := range []*Builder{{Wasm: true}, {}} {
		before, after := revokingSidecar(t, m, &ca.Revocations{}), revokingSidecar(t, m, some)
		without := revokingSidecar(t, &Builder{}, nil)
		enforces := m.EnforcesRevocations(catalog.KindConnectProxy)
		if want := m.Wasm; enforces != want || EqualVersions(without[Listener], before[Listener]) == want {
			t.Errorf("Wasm %t: enforces = %t, want %t and other listeners only then", m.Wasm, enforces, want)
		}
		for _, kind := range Types() {
			if changed := !EqualVersions(before[kind], after[kind]); changed != (enforces && kind == Filter) {
				t.Errorf("Wasm %t: %s changed = %t", m.Wasm, kind, changed)
			}
		}
	}
}

const echoBootstrap = `{"node": {"id": "a", "cluster": "a"}, "static_resources": {"listeners": [{
  "address": {"socket_address": {"address": "127.0.0.1", "port_value": %d}},
  "filter_chains": [{
    "filters": [
      {"name": "lictor.revocations", "config_discovery": {"config_source": {"path_config_source": {"path": %q}},
        "type_urls": ["type.googleapis.com/envoy.extensions.filters.network.wasm.v3.Wasm"]}},
      {"name": "echo", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.network.echo.v3.Echo"}}],
    "transport_socket": {"name": "tls", "typed_config": {
      "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext", "require_client_certificate": true,
      "common_tls_context": {"validation_context": {"trusted_ca": {"inline_string": %q}},
        "tls_certificates": [{"certificate_chain": {"inline_string": %q}, "private_key": {"inline_string": %q}}]}}}}]}]}}`

// markedLeaf is a client of echoBootstrap, which resumes its sessions.
type markedLeaf struct {
	id         ca.ServiceID
	mark       ca.Mark
	chain, key string
	config     *tls.Config
}

func newMarkedLeaf(t *testing.T, root *ca.Root, service string, mark ca.Mark) *markedLeaf {
	t.Helper()
	id := ca.ServiceID{TrustDomain: root.TrustDomain, Datacenter: "dc1", Service: service, Scope: tenancy.Default}
	text, key, keyErr := ca.NewCSR()
	csr, csrErr := id.ReadCSR(text)
	csr.Mark = mark
	leaf, signErr := ca.Signer{Provider: ca.BuiltIn{}, Root: root}.SignService(t.Context(), csr, time.Now())
	pair, err := tls.X509KeyPair([]byte(leaf.Chain), []byte(key.Reveal()))
	if err := errors.Join(keyErr, csrErr, signErr, err); err != nil {
		t.Fatal(err)
	}
	return &markedLeaf{id, mark, leaf.Chain, key.Reveal(), &tls.Config{
		Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1),
	}}
}

type markedConn struct {
	*tls.Conn
	*markedLeaf
}

// receives sends data, which may be empty, and reports whether a byte arrives before the end of the connection.
func (c markedConn) receives(t *testing.T, data string) bool {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	_, _ = io.WriteString(c, data)
	_, err := c.Read(make([]byte, 1))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection of %s %+v is neither closed nor served", c.id.Service, c.mark)
	}
	return err == nil
}

// Envoy's module decides like ca.Revocations while connections come and go, and while revocations come, go and return.
func TestEnvoy_RevocationModule(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	settings := ca.Settings{Config: ca.DefaultConfig(), ClusterID: "11111111-2222-3333-4444-555555555555"}
	root, err := ca.BuiltIn{}.NewRoot(t.Context(), ca.RootSpec{Settings: settings, Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	random, tasks := rand.New(rand.NewPCG(1, 2)), []uint64{0, ca.TaskKey("a"), ca.TaskKey("b"), 1<<48 - 1}
	generations := []uint64{0, 9, 10, 0xabcdef012345}
	var leaves []*markedLeaf
	for n := range 48 {
		mark := ca.Mark{Task: tasks[n/4%4], Generation: generations[n%4]}
		leaves = append(leaves, newMarkedLeaf(t, &root, []string{"az_1", "AZ_1", "db"}[n/16], mark))
	}
	// Each list revokes a task of its own, whose closed connection shows that Envoy has the list.
	var lists []*ca.Revocations
	for n := range 6 {
		r := &ca.Revocations{Tasks: []uint64{uint64(n + 1), tasks[1+n%3]}, Services: map[uint64]uint64{}}
		r.Services[ca.ServiceKey(leaves[random.IntN(48)].id)] = generations[n%4]
		for range n * 1000 {
			r.Tasks = append(r.Tasks, random.Uint64()>>16)
		}
		slices.Sort(r.Tasks)
		lists = append(lists, r)
	}
	file, port, builder := filepath.Join(t.TempDir(), "filter.pb"), testkit.FreePort(t), &Builder{Wasm: true}
	configure := func(r *ca.Revocations) {
		body := revokingSidecar(t, builder, r)[Filter][filterRevocations].Body
		text, err := proto.Marshal(&discovery.DiscoveryResponse{Resources: []*anypb.Any{body}})
		if err := errors.Join(err, atomicfile.Write(file, 0o600, true, bytes.NewReader(text))); err != nil {
			t.Fatal(err)
		}
	}
	dial := func(l *markedLeaf) markedConn {
		var conn net.Conn
		testkit.Eventually(t, "Envoy listens", func() bool { conn, err = net.Dial("tcp", fmt.Sprint("127.0.0.1:", port)); return err == nil })
		t.Cleanup(func() { _ = conn.Close() })
		return markedConn{tls.Client(conn, l.config), l}
	}
	configure(nil)
	realenvoy.Start(t, fmt.Appendf(nil, echoBootstrap, port, file, root.RootCert, leaves[0].chain, leaves[0].key))
	var open []markedConn
	n, resumed := 0, 0
	for step := range 20 {
		n = (n + 1 + random.IntN(len(lists)-1)) % len(lists)
		signal, early := dial(newMarkedLeaf(t, &root, "signal", ca.Mark{Task: uint64(n + 1)})), dial(leaves[random.IntN(48)])
		if !signal.receives(t, "x") {
			t.Fatalf("step %d: a task that is no longer revoked is refused", step)
		}
		configure(lists[n])
		signal.receives(t, "")
		open = slices.DeleteFunc(open, func(c markedConn) bool {
			if lists[n].Covers(c.id, c.mark) {
				return !c.receives(t, "")
			}
			if !c.receives(t, "x") {
				t.Errorf("step %d: the connection of %s %+v is closed", step, c.id.Service, c.mark)
			}
			return random.IntN(8) == 0 && c.Close() == nil
		})
		fresh := []markedConn{early} // its handshake follows the change
		for range 15 {
			fresh = append(fresh, dial(leaves[random.IntN(48)]))
		}
		for _, c := range fresh {
			switch got := c.receives(t, "x"); {
			case got == lists[n].Covers(c.id, c.mark):
				t.Errorf("step %d: a new connection of %s %+v is served = %t", step, c.id.Service, c.mark, got)
			case got:
				open = append(open, c)
			case c.ConnectionState().DidResume:
				resumed++
			}
		}
	}
	if resumed == 0 {
		t.Error("no refused connection has resumed a session")
	}
}

func TestHasWasm_Versions(t *testing.T) {
	for version, want := range map[Version]bool{{1, 36, 4}: false, {1, 37, 0}: false, {1, 38, 2}: true, {1, 40, 0}: true} {
		build := &core.BuildVersion{
			Version: &envoytype.SemanticVersion{MajorNumber: version.Major, MinorNumber: version.Minor, Patch: version.Patch},
		}
		node := &core.Node{
			UserAgentVersionType: &core.Node_UserAgentBuildVersion{UserAgentBuildVersion: build},
			Extensions:           []*core.Extension{{Name: wasmRuntime}},
		}
		if got := HasWasm(node); got != want {
			t.Errorf("HasWasm(Envoy %v) = %t, want %t", version, got, want)
		}
	}
}
