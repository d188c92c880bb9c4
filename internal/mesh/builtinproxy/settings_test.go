package builtinproxy

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
)

func sidecar(change func(*api.AgentService)) *api.AgentService {
	s := &api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: "web-1-sidecar-proxy", Service: "web-sidecar-proxy", Port: 21000,
		Proxy: &api.AgentServiceConnectProxyConfig{
			DestinationServiceName: "web", LocalServicePort: 8080, Config: map[string]any{},
			Upstreams: []api.Upstream{{DestinationType: "service", DestinationName: "api", LocalBindPort: 9191, Config: map[string]any{}}},
		},
	}
	change(s)
	return s
}

func TestFromRegistration(t *testing.T) {
	config := func(key string, value any) func(*api.AgentService) {
		return func(s *api.AgentService) { s.Proxy.Config[key] = value }
	}
	upstream := func(change func(*api.Upstream)) func(*api.AgentService) {
		return func(s *api.AgentService) { change(&s.Proxy.Upstreams[0]) }
	}
	public := Public{
		Bind: TCP("0.0.0.0", 21000), Local: TCP("127.0.0.1", 8080), ConnectTimeout: 2 * time.Minute, HandshakeTimeout: 10 * time.Second,
	}
	tests := []struct {
		name   string
		change func(*api.AgentService)
		want   func(*Public, *Upstream)
		says   string
	}{
		{name: "nothing but what is needed", change: func(*api.AgentService) {}, want: func(*Public, *Upstream) {}},
		{name: "an address of the proxy", change: func(s *api.AgentService) { s.Address = "127.0.0.2" }, want: func(p *Public, _ *Upstream) { p.Bind = TCP("127.0.0.2", 21000) }},
		{name: "bind_address", change: config("bind_address", "127.0.0.3"), want: func(p *Public, _ *Upstream) { p.Bind = TCP("127.0.0.3", 21000) }},
		{name: "bind_port", change: config("bind_port", 20000.0), want: func(p *Public, _ *Upstream) { p.Bind = TCP("0.0.0.0", 20000) }},
		{name: "bind_port as text", change: config("bind_port", "20000"), want: func(p *Public, _ *Upstream) { p.Bind = TCP("0.0.0.0", 20000) }},
		{name: "local_service_address", change: config("local_service_address", "127.0.0.4:80"), want: func(p *Public, _ *Upstream) { p.Local = TCP("127.0.0.4", 80) }},
		{name: "an address of the service", change: func(s *api.AgentService) { s.Proxy.LocalServiceAddress = "::1" }, want: func(p *Public, _ *Upstream) { p.Local = TCP("::1", 8080) }},
		{name: "a socket of the service", change: func(s *api.AgentService) { s.Proxy.LocalServiceSocketPath = "/run/web" }, want: func(p *Public, _ *Upstream) { p.Local = Address{Network: "unix", Addr: "/run/web"} }},
		{name: "local_connect_timeout_ms", change: config("local_connect_timeout_ms", 5.0), want: func(p *Public, _ *Upstream) { p.ConnectTimeout = 5 * time.Millisecond }},
		{name: "handshake_timeout_ms", change: config("handshake_timeout_ms", "5"), want: func(p *Public, _ *Upstream) { p.HandshakeTimeout = 5 * time.Millisecond }},
		{name: "max_inbound_connections", change: config("max_inbound_connections", 70000.0), want: func(p *Public, _ *Upstream) { p.MaxConnections = 70000 }},
		{name: "limits of an upstream", change: upstream(func(u *api.Upstream) { u.Config["limits"] = map[string]any{"max_connections": 3.0} }), want: func(_ *Public, u *Upstream) { u.MaxConnections = 3 }},
		{name: "a timeout of 0", change: config("handshake_timeout_ms", 0.0), want: func(*Public, *Upstream) {}},
		{name: "connect_timeout_ms", change: upstream(func(u *api.Upstream) { u.Config["connect_timeout_ms"] = 5 }), want: func(_ *Public, u *Upstream) { u.ConnectTimeout = 5 * time.Millisecond }},
		{name: "an address of the upstream", change: upstream(func(u *api.Upstream) { u.LocalBindAddress = "127.0.0.5" }), want: func(_ *Public, u *Upstream) { u.Bind = TCP("127.0.0.5", 9191) }},
		{name: "a socket of the upstream", change: upstream(func(u *api.Upstream) { u.LocalBindSocketPath, u.LocalBindSocketMode = "/run/api", "0660" }), want: func(_ *Public, u *Upstream) { u.Bind = Address{Network: "unix", Addr: "/run/api", Mode: 0o660} }},
		{name: "central configuration for upstreams", change: func(s *api.AgentService) {
			s.Proxy.Upstreams = append(s.Proxy.Upstreams, api.Upstream{DestinationName: "*", CentrallyConfigured: true})
		}, want: func(*Public, *Upstream) {}},

		{name: "no proxy", change: func(s *api.AgentService) { s.Kind = "" }, says: "service is not a Connect proxy"},
		{name: "a gateway", change: func(s *api.AgentService) { s.Kind = api.ServiceKindAPIGateway },
			says: "service is not a Connect proxy: it is a gateway that only Envoy can run"},
		{name: "a port that is no number", change: config("bind_port", "http"),
			says: "the value of bind_port has the wrong type or is out of range: http"},
		{name: "a port too high", change: config("bind_port", 65536.0),
			says: "the value of bind_port has the wrong type or is out of range"},
		{name: "half a port", change: config("bind_port", 1.5),
			says: "the value of bind_port has the wrong type or is out of range"},
		{name: "a negative time", change: config("handshake_timeout_ms", -1.0),
			says: "the value of handshake_timeout_ms has the wrong type or is out of range"},
		{name: "a time without an end", change: config("handshake_timeout_ms", 1e300),
			says: "the value of handshake_timeout_ms has the wrong type or is out of range"},
		{name: "an address that is no text", change: config("bind_address", 5.0),
			says: "the value of bind_address has the wrong type or is out of range"},
		{name: "an upstream's wrong time", change: upstream(func(u *api.Upstream) { u.Config["connect_timeout_ms"] = true }),
			says: `upstream "api": the value of connect_timeout_ms has the wrong type or is out of range`},
		{name: "a prepared query", change: upstream(func(u *api.Upstream) { u.DestinationType = "prepared_query" }),
			says: `upstream "api": upstreams of type "prepared_query" are not supported`},
		{name: "another cluster", change: upstream(func(u *api.Upstream) { u.DestinationPeer = "far" }), want: func(_ *Public, u *Upstream) { u.Peer = "far" }},
		{name: "an invalid mode", change: upstream(func(u *api.Upstream) { u.LocalBindSocketPath, u.LocalBindSocketMode = "/run/api", "rw" }), says: `"rw" is not a valid socket mode`},
		{name: "two listeners at one address",
			change: func(s *api.AgentService) { s.Proxy.Upstreams = append(s.Proxy.Upstreams, s.Proxy.Upstreams[0]) },
			says:   "another listener of this proxy already uses 127.0.0.1:9191"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := FromRegistration(sidecar(tc.change))
			if tc.says != "" {
				if err == nil || !strings.Contains(err.Error(), tc.says) {
					t.Fatalf("got %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			wantPublic, wantUpstream := public, NewUpstream("api", got.Scope, TCP("127.0.0.1", 9191))
			tc.want(&wantPublic, &wantUpstream)
			if got.Service != "web" || *got.Public != wantPublic || len(got.Upstreams) != 1 || got.Upstreams[0] != wantUpstream {
				t.Errorf("got %+v, %+v", *got.Public, got.Upstreams)
			}
		})
	}
}

func TestFromRegistration_EnvoyOnlySettings(t *testing.T) {
	got, err := FromRegistration(sidecar(func(s *api.AgentService) {
		s.Proxy.Config["protocol"], s.Proxy.Config["local_request_timeout_ms"] = "http", 5
		s.Proxy.Upstreams[0].Config["passive_health_check"] = map[string]any{"max_failures": 1}
		s.Proxy.AccessLogs = &api.AccessLogsConfig{Enabled: true, TextFormat: "%START_TIME%"}
	}))
	want := "AccessLogs.TextFormat, Config.local_request_timeout_ms, upstream api: Config.passive_health_check"
	if err != nil || strings.Join(got.NeedEnvoy, ", ") != want {
		t.Errorf("got %q, %v", got.NeedEnvoy, err)
	}
}

// Connections above the limit are closed, without making room for more.
func TestSettings_MaxConnections(t *testing.T) {
	served, end := make(chan struct{}), make(chan struct{})
	var limit connectionLimit
	serve := func(conn net.Conn) {
		if limit.admit(2, conn) {
			defer limit.release()
			served <- struct{}{}
			<-end
			_ = conn.Close()
		}
	}
	var done sync.WaitGroup
	for range 2 {
		_, theirs := net.Pipe()
		done.Go(func() { serve(theirs) })
		<-served
	}
	ours, theirs := net.Pipe()
	serve(theirs)
	if _, err := ours.Read(make([]byte, 1)); err == nil {
		t.Error("a third is served")
	}
	close(end)
	done.Wait()
	_, theirs = net.Pipe()
	done.Go(func() { serve(theirs) })
	<-served
	done.Wait()
}
