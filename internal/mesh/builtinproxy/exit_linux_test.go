package builtinproxy

import (
	"io"
	"net"
	"os"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The kernel closes the sockets of a killed proxy, and Envoy takes a FIN for the end of the data even without close_notify.
func TestProxy_KillResetsEveryConnection(t *testing.T) {
	a := newAgent(t)
	application, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { _, _ = io.Copy(conn, conn) })
	api := a.sidecar(application)
	gateway := startMeshGateway(t, &proxycfg.Snapshot{
		Datacenter: "dc1", TrustDomain: clusterID + ".consul", Proxy: catalog.Service{Kind: catalog.KindMeshGateway, Scope: tenancy.Default},
		Upstreams: []proxycfg.Upstream{{Upstream: catalog.Upstream{DestinationName: "api"}, Scope: tenancy.Default, Endpoints: endpoint(api)}},
	})
	web := a.caller(Config{}, gateway).at["api"]
	conn := sockettest.Dial(t, web)
	_, _ = io.WriteString(conn, "x")
	if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	for name, end := range map[string]struct {
		address func(fd int) (unix.Sockaddr, error)
		want    string
	}{
		"from the client": {unix.Getsockname, web}, "to the gateway": {unix.Getpeername, gateway},
		"of the gateway from the caller": {unix.Getsockname, gateway}, "of the gateway to the instance": {unix.Getpeername, api},
		"of the instance from the gateway": {unix.Getsockname, api}, "to the application": {unix.Getpeername, application},
	} {
		if linger := lingerOf(t, end.address, end.want); linger != (unix.Linger{Onoff: 1}) {
			t.Errorf("the connection %s has SO_LINGER %+v, want a reset", name, linger)
		}
	}
}

// lingerOf returns the option of this process's connected socket that has an address.
func lingerOf(t *testing.T, address func(fd int) (unix.Sockaddr, error), want string) unix.Linger {
	t.Helper()
	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		fd, _ := strconv.Atoi(file.Name())
		_, notConnected := unix.Getpeername(fd)
		at, _ := address(fd)
		if ip, ok := at.(*unix.SockaddrInet4); ok && notConnected == nil && TCP(net.IP(ip.Addr[:]).String(), ip.Port).Addr == want {
			linger, err := unix.GetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER)
			if err != nil {
				t.Fatal(err)
			}
			return *linger
		}
	}
	t.Fatalf("no connection has the address %s", want)
	return unix.Linger{}
}
