package proxyfeed_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// sidecarStream is the open stream of a registered sidecar, with resources built as for Envoy.
type sidecarStream struct {
	*xdsServer
	service catalog.Service
	policy  *acl.Policy
	token   *acl.Token
	cancel  context.CancelFunc
	ended   chan error
	envoy   subscriber

	mu       sync.Mutex // guards the fields below
	sent     map[string]string
	snapshot *proxycfg.Snapshot
}

func (s *sidecarStream) proxy() proxycfg.Proxy {
	return proxycfg.Proxy{ID: s.service.ID, Node: s.service.ID, Scope: tenancy.Default, Token: s.token.SecretID}
}

func (s *sidecarStream) register() {
	own := s.service
	s.catalog.Register(catalogapi.Registration{Node: catalog.Node{Node: own.ID, Address: "10.1.0.1"}, Service: &own})
}

// open creates a token and starts a stream with it.
func (s *sidecarStream) open(cache *xds.Cache) {
	s.token = s.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: s.policy.ID}}})
	ctx, cancel := context.WithCancel(s.T.Context())
	s.cancel, s.ended = cancel, make(chan error, 1)
	builder := xds.Builder{Cache: cache}
	go func() {
		defer builder.Close()
		s.ended <- s.proxies.Follow(ctx, s.proxy(), func(catalog.Service) error { return nil }, func(now *proxycfg.Snapshot) {
			got := versionsOf(s.T, &builder, now)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.sent, s.snapshot = got, now
		})
	}()
	s.envoy.subscribe(s.dial(s.token), s.service.ID)
}

// hasReceived reports whether both the stream and Envoy have the resources.
func (s *sidecarStream) hasReceived(want map[string]string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Equal(s.sent, want) && s.envoy.has(want)
}

// common returns the shared part of the last snapshot. The stream is still open, and may receive another.
func (s *sidecarStream) common() *proxycfg.Common {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.snapshot.Common
}

// versionsOf returns the versions of a proxy's resources, or the error.
func versionsOf(t testing.TB, b *xds.Builder, s *proxycfg.Snapshot) map[string]string {
	now := *s
	now.Leaf = proxycfg.Leaf{Chain: "leaf-0 of " + s.Proxy.ID, Key: "key"}
	all, err := b.Build(&now)
	if err != nil {
		t.Error(err)
	}
	out := map[string]string{}
	for kind, byName := range all {
		for name, r := range byName {
			out[string(kind)+" "+name] = r.Version
		}
	}
	return out
}

// After any change each sidecar with an open stream has the same resources as one whose configuration is not shared.
func TestProxyFeed_RandomChanges(t *testing.T) {
	tier.In(t, "release:seeds")
	t.Parallel()
	const rounds = 100
	random := rand.New(rand.NewPCG(3, 1))
	w := serveXDS(t)
	w.ownLeafs = true
	w.instance("n1", "10.0.0.1", "api", catalog.Passing)
	policies := []*acl.Policy{w.Policy(tenancy.Default, "all", webRules), w.Policy(tenancy.Default, "own", `service "web" { policy = "write" }`)}
	var cache xds.Cache
	streams := make([]*sidecarStream, 5) // three are equal at first, one has other settings, one has other permissions
	for i := range streams {
		s := &sidecarStream{xdsServer: w, envoy: subscriber{t: t, random: rand.New(rand.NewPCG(4, uint64(i)))}, policy: policies[i/4], service: sidecar("api", "db")}
		s.service.ID, s.service.Port, s.service.Proxy.Upstreams[1].LocalBindPort = fmt.Sprint("web-", i), 21000+i, 9001
		if i == 3 {
			s.service.Proxy.Mode = proxycfg.ModeTransparent
		}
		s.register()
		s.open(&cache)
		streams[i] = s
		defer func() {
			s.cancel()
			<-s.ended
		}()
	}
	web := configentry.Service{Name: "web", Scope: tenancy.Default}
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	steps := []struct {
		name string
		do   func(s *sidecarStream)
	}{
		{"an intention", func(*sidecarStream) {
			w.Put(web, configentry.Source{Name: pick("shop", "job", "*"), Action: configentry.Action(pick("allow", "deny"))})
		}},
		{"an intention to an upstream", func(*sidecarStream) {
			w.Put(configentry.Service{Name: pick("api", "db"), Scope: tenancy.Default}, configentry.Source{Name: "web", Action: configentry.Action(pick("allow", "deny"))})
		}},
		{"a JWT provider", func(*sidecarStream) {
			w.Set(tenancy.Default, `{"Kind":"jwt-provider","Name":"okta","Issuer":"`+pick("a", "b")+`","JSONWebKeySet":{"Remote":{"URI":"https://okta.example/keys"}}}`)
			w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"web","Sources":[{"Name":"shop","Action":"allow"}],"JWT":{"Providers":[{"Name":"okta"}]}}`)
		}},
		{"an instance or its health", func(*sidecarStream) {
			n := pick("1", "2", "3")
			w.instance("n"+n, "10.0.0."+n, pick("api", "db"), pick(catalog.Passing, catalog.Critical))
		}},
		{"several instances", func(*sidecarStream) {
			for _, n := range []string{"1", "2", "3"} {
				w.instance("n"+n, "10.0.0."+n, "api", pick(catalog.Passing, catalog.Warning, catalog.Critical))
			}
		}},
		{"a resolver", func(*sidecarStream) {
			w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"api","DefaultSubset":"best","Failover":{"best":{"ServiceSubset":"any"}},`+
				`"Subsets":{"any":{},"best":{"OnlyPassing":`+pick("true", "false")+`}}}`)
		}},
		{"a port", func(s *sidecarStream) { s.service.Port = 22000 + random.IntN(1000); s.register() }},
		{"an address", func(s *sidecarStream) { s.service.Address = pick("10.1.0.2", "10.1.0.3", ""); s.register() }},
		{"settings", func(s *sidecarStream) {
			s.service.Proxy.Config = map[string]any{"protocol": pick("tcp", "http"), "local_connect_timeout_ms": 1 + random.IntN(3)}
			s.register()
		}},
		{"service-defaults", func(*sidecarStream) {
			w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"`+pick("web", "api", "db")+`","Protocol":"`+pick("tcp", "http")+`","MaxInboundConnections":`+pick("1", "2")+`}`)
		}},
		{"proxy-defaults", func(*sidecarStream) {
			w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"local_request_timeout_ms":`+pick("1", "2")+`},"AccessLogs":{"Enabled":`+pick("true", "false")+`}}`)
		}},
		{"the mesh entry", func(*sidecarStream) {
			w.Set(tenancy.Default, `{"Kind":"mesh","TLS":{"Incoming":{"TLSMinVersion":"`+pick("TLSv1_2", "TLSv1_3")+`"}}}`)
		}},
		{"a root", func(*sidecarStream) { w.RotateCA() }},
		{"a policy", func(*sidecarStream) {
			now := *policies[1]
			now.Rules += pick("", ` service "api" { policy = "read" }`, ` service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)
			apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, now.ID, now, nil))(t)
		}},
		{"a deleted token", func(s *sidecarStream) {
			if err := w.Tokens.Delete(apitest.Ctx, w.Root, tenancy.Default, s.token.AccessorID, nil); err != nil {
				t.Fatal(err)
			}
			if err := <-s.ended; errs.KindOf(err) != errs.Denied {
				t.Fatalf("the stream of a deleted token ended with %v", err)
			}
			s.envoy.reading.Wait() // Envoy has one stream at a time, and the last responses deny all callers
			s.policy = policies[random.IntN(len(policies))]
			s.open(&cache)
		}},
		{"a peering", func(*sidecarStream) {
			p := apitest.PeeringTo("east")
			p.Remote.TrustDomain = pick(eastDomain, "3"+eastDomain[1:])
			if row, err := w.Store.Read().Peering(nil, "default", "east"); err != nil || row != nil {
				now := *row
				now.Remote, now.State = p.Remote, peering.State(pick(string(peering.Active), string(peering.Terminated)))
				w.Propose(fsm.PeeringSet{Peering: now, IfIndex: row.ModifyIndex})
				return
			}
			w.Propose(fsm.PeeringSet{Peering: p})
		}},
		{"a restored snapshot", func(*sidecarStream) { w.Restore() }},
	}
	for n := range rounds {
		var changes []string
		for range 1 + random.IntN(3) {
			step := steps[random.IntN(len(steps))]
			changes = append(changes, step.name)
			step.do(streams[random.IntN(len(streams))])
		}
		single := &proxyfeed.Proxies{
			Backend: w.Backend, Intentions: w.Intentions, Datacenter: "dc1", Catalog: w.catalog.Catalog, Node: "server", Stale: w.proxies.Stale,
		}
		for _, s := range streams {
			now, err := single.Unshared(w.Resolve(s.token.SecretID), s.proxy())
			if err != nil {
				t.Fatal(err)
			}
			want := versionsOf(t, &xds.Builder{}, now)
			testkit.Eventually(t, fmt.Sprintf("%s in round %d after %q", s.service.ID, n, changes), func() bool { return s.hasReceived(want) })
		}
	}
	for _, one := range streams {
		for _, other := range streams {
			if one.policy != other.policy && one.common() == other.common() {
				t.Error("sidecars with different permissions share a configuration")
			}
		}
	}
}
