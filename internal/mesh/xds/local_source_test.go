package xds

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tcpproxy "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

var (
	taskAddress = netip.MustParseAddr("10.0.0.7")
	appAddress  = netip.MustParseAddrPort("127.0.0.1:8080")
)

func withDefaultSource(s *proxycfg.Snapshot) {
	s.Proxy.Address = taskAddress.String()
	s.Proxy.TaggedAddresses = map[string]catalog.ServiceAddress{proxycfg.LocalSourceTag: {Address: taskAddress.String()}}
}

func bindConfig(t *testing.T, r Resource) *core.BindConfig {
	t.Helper()
	c := &cluster.Cluster{}
	unpack(t, r, c)
	return c.UpstreamBindConfig
}

func TestLocalSource_AllWaysToApplication(t *testing.T) {
	morePorts := func(s *proxycfg.Snapshot) {
		s.Proxy.Proxy.LocalServicePorts = []catalog.ServicePort{{Name: "admin", Port: 8081}}
		s.Proxy.Proxy.Expose.Paths = []catalog.ExposePath{{Path: "/health", ListenerPort: 21500, LocalPathPort: 8080}}
	}
	for _, protocol := range []string{"tcp", "http", "http2", "grpc"} {
		all, err := (&Builder{Internal: true}).Build(shop(allowed, withDefaultSource, morePorts, configured("protocol", protocol)))
		if err != nil {
			t.Fatal(err)
		}
		checked := 0
		for name, r := range all[Cluster] {
			if !strings.HasPrefix(name, localApp) && !strings.HasPrefix(name, exposedPrefix) {
				continue
			}
			checked++
			bind := bindConfig(t, r)
			if bind.GetSourceAddress().GetAddress() != taskAddress.String() || len(bind.SocketOptions) > 0 != onLinux {
				t.Errorf("%s: %s binds to %v, want %v without a port", protocol, name, bind, taskAddress)
			}
		}
		if checked < 3 {
			t.Errorf("%s: found %d clusters of the application, want at least 3", protocol, checked)
		}
	}
}

func TestLocalSource_DefaultSkipsUnsuitedClusters(t *testing.T) {
	for name, change := range map[string]func(*proxycfg.Snapshot){
		"a Unix socket":    func(s *proxycfg.Snapshot) { s.Proxy.Proxy.LocalServiceSocketPath = "/run/shop" },
		"a custom cluster": configured("envoy_local_cluster_json", `{"name": "local_app", "connect_timeout": "1s"}`),
		"::1":              func(s *proxycfg.Snapshot) { s.Proxy.Proxy.LocalServiceAddress = "::1" },
	} {
		all, err := (&Builder{Internal: true}).Build(shop(allowed, withDefaultSource, change))
		if bind := bindConfig(t, all[Cluster][localApp]); err != nil || bind != nil {
			t.Errorf("%s: Build() = %v, %v, want no source address", name, bind, err)
		}
	}
}

// Without internal listeners, as in HashiCorp's dataplane, this cluster has the rules of open connections.
func TestLocalSource_ReleasedClusterStays(t *testing.T) {
	all, err := (&Builder{}).Build(shop(allowed, configured("local_source", "instance")))
	if bind := bindConfig(t, all[Cluster][localApp]); err != nil || bind.GetSourceAddress() == nil || len(bind.SocketOptions) > 0 {
		t.Errorf("Build() = %v, %v, want only the source address", bind, err)
	}
}

// The two proxies share a cache, and each sees every change.
func TestDirectCluster_FollowsSource(t *testing.T) {
	const internal = rulesPrefix + localApp
	cache := &Cache{}
	withSource := &Builder{Internal: true, Direct: appAddress, DirectSource: taskAddress, Cache: cache}
	without := &Builder{Internal: true, Direct: appAddress, Cache: cache}
	defer withSource.Close()
	defer without.Close()

	var version string
	for _, tc := range []struct {
		name   string
		s      *proxycfg.Snapshot
		direct *Builder
	}{
		{name: "default", s: shop(allowed, withDefaultSource), direct: withSource},
		{name: "no default", s: shop(allowed), direct: without},
		{name: "loopback", s: shop(allowed, withDefaultSource, configured("local_source", "loopback")), direct: without},
		{name: "instance", s: shop(allowed, withDefaultSource, configured("local_source", "instance")), direct: withSource},
	} {
		tc.s.Common = withoutInstance(tc.s)
		for _, m := range []*Builder{withSource, without} {
			all, err := m.Build(tc.s)
			if err != nil {
				t.Fatal(err)
			}
			want := internal
			if m == tc.direct {
				want = directClusterName
			}
			filter, forward := &core.TypedExtensionConfig{}, &tcpproxy.TcpProxy{}
			unpack(t, all[Filter][publicListener], filter)
			if err := filter.TypedConfig.UnmarshalTo(forward); err != nil || forward.GetCluster() != want {
				t.Errorf("%s, started with %v: new connections use %q, %v, want %q", tc.name, m.DirectSource, forward.GetCluster(), err, want)
			}
			if now := all[Cluster][directClusterName].Version; version != "" && now != version {
				t.Errorf("SAFETY: %s: the direct cluster is replaced, so open connections lose their rules", tc.name)
			} else {
				version = now
			}
		}
	}
}

func TestDirectCluster_StaticOneWaitsForBacklog(t *testing.T) {
	for timeout, want := range map[int]string{0: directClusterName, 120000: directClusterName, 5000: rulesPrefix + localApp} {
		m := &Builder{Internal: true, Direct: appAddress, DirectSource: taskAddress}
		all, err := m.Build(shop(allowed, withDefaultSource, configured("local_connect_timeout_ms", timeout)))
		if err != nil {
			t.Fatal(err)
		}
		filter, forward := &core.TypedExtensionConfig{}, &tcpproxy.TcpProxy{}
		unpack(t, all[Filter][publicListener], filter)
		if err := filter.TypedConfig.UnmarshalTo(forward); err != nil || forward.GetCluster() != want || forward.MaxConnectAttempts != nil {
			t.Errorf("with a timeout of %d ms, new connections use %v, %v, want one attempt at %q", timeout, forward, err, want)
		}
	}
}

func TestDirectCluster_SameInBootstrap(t *testing.T) {
	text, err := envoyconfig.Bootstrap{Admin: appAddress, Direct: appAddress, DirectSource: taskAddress}.JSON()
	var doc struct {
		Static struct{ Clusters []json.RawMessage } `json:"static_resources"`
	}
	if err != nil || json.Unmarshal(text, &doc) != nil {
		t.Fatalf("JSON() = %s, %v", text, err)
	}
	all, err := (&Builder{Internal: true, Direct: appAddress}).Build(shop(allowed, withDefaultSource))
	if err != nil {
		t.Fatal(err)
	}

	got, want := &cluster.Cluster{}, &cluster.Cluster{}
	unpack(t, all[Cluster][directClusterName], want)
	want.UpstreamBindConfig, want.ConnectTimeout = bindConfig(t, all[Cluster][localApp]), durationpb.New(backlogTimeout)
	if err := protojson.Unmarshal(doc.Static.Clusters[len(doc.Static.Clusters)-1], got); err != nil || !proto.Equal(got, want) {
		t.Errorf("the bootstrap has %v, %v, want %v", got, err, want)
	}
}

// A builder reuses the clusters with a source address only while all their inputs stay the same.
func TestLocalSource_ChangedInputs(t *testing.T) {
	changes := []func(*proxycfg.Snapshot){
		func(s *proxycfg.Snapshot) {
			s.Proxy.TaggedAddresses[proxycfg.LocalSourceTag] = catalog.ServiceAddress{Address: "10.0.0.8"}
		},
		func(s *proxycfg.Snapshot) { s.Proxy.TaggedAddresses = nil },
		func(s *proxycfg.Snapshot) { s.Proxy.Proxy.LocalServicePort++ },
		func(s *proxycfg.Snapshot) { s.Proxy.Proxy.LocalServiceSocketPath = "/run/app.sock" },
		configured(proxycfg.LocalSourceKey, "instance"),
		calls(stock()),
	}
	b := &Builder{Internal: true}
	for n, change := range changes {
		for _, s := range []*proxycfg.Snapshot{shop(withDefaultSource), shop(withDefaultSource, change)} {
			got, _ := b.Build(s)
			want, _ := (&Builder{Internal: true}).Build(s)
			if len(want[Cluster]) == 0 || !EqualVersions(got[Cluster], want[Cluster]) {
				t.Errorf("change %d: Build() = %v, want %v", n, versions(got), versions(want))
			}
		}
	}
}
