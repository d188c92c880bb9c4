package builtinproxy

import (
	"net"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestServeName_FollowsSnapshots(t *testing.T) {
	socket := proxycfg.NameSocket(configentry.Service{Name: "api", Scope: tenancy.Default}, "")
	p := newProxyPair(t)
	a := p.agent
	second := a.start(Config{Settings: publicFor("api", echo(t, "second"))})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			if !p.web.proxy.ServeName(t.Context(), socket, conn) {
				_ = conn.Close()
			}
		}
	}()
	expect := func(want string) {
		t.Helper()
		testkit.Eventually(t, "the response "+want, func() bool {
			got, _ := call(l.Addr().String(), "") // a refused call has no response
			return got == want
		})
	}
	expect("")
	a.change(func() { a.upstream = func(u *proxycfg.Upstream) { u.LocalBindSocketPath = socket } })
	expect("api")
	a.change(func() { a.instances["api"] = []string{second.at[PublicListener]} })
	expect("second")
	a.change(func() { a.upstream = nil })
	expect("")
}

func TestFromSnapshot_NoListenersForNames(t *testing.T) {
	socket := proxycfg.NameSocket(configentry.Service{Name: "api", Scope: tenancy.Default}, "")
	settings, err := FromSnapshot(&proxycfg.Snapshot{Proxy: catalog.Service{Kind: catalog.KindConnectProxy, Proxy: catalog.Proxy{
		Upstreams: []catalog.Upstream{{DestinationName: "api", LocalBindSocketPath: socket}, {DestinationName: "db", LocalBindPort: 1}},
	}}})
	if err != nil || len(settings.Upstreams) != 1 || settings.Upstreams[0].Service != "db" {
		t.Errorf("FromSnapshot() has the upstreams %+v, %v, want only db", settings.Upstreams, err)
	}
}
