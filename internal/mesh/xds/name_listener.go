package xds

import (
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// addNameListener adds a copy of an upstream's listener at its NameAddress. An additional address would do, but Envoy cannot
// add or remove one beside a Unix socket, as a change of the protocol needs.
func (b *Part) addNameListener(atSocket *listener.Listener, u *proxycfg.Upstream) error {
	if !u.NameAddress.IsValid() {
		return nil
	}
	bound := *u
	bound.LocalBindAddress = u.NameAddress.Addr().String()
	bound.LocalBindPort = int(u.NameAddress.Port())

	l := proto.CloneOf(atSocket)
	l.Name = ListenerName(&bound)
	l.Address = SocketAddress(bound.LocalBindAddress, bound.LocalBindPort)
	return b.Add(Listener, l.Name, l)
}
