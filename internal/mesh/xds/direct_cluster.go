package xds

import (
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

const directClusterName = envoyconfig.DirectCluster

// hasDirectCluster reports whether the proxy has the cluster of directCluster. Without discovered filters, a change of the
// cluster for new connections would replace the listener.
func (b *Part) hasDirectCluster() bool {
	return b.parent.Direct.IsValid() && b.separateRules() && b.port == "" && b.linked == nil && !b.Version.Before(filterDiscovery)
}

// directCluster adds a cluster with the rules that leads straight to the local service: the internal listener of rulesCluster
// doubles Envoy's memory for each connection. Its address is fixed for the life of the proxy, and it stays when new
// connections take the other way, so that denials reach those that are open. A proxy with Builder.DirectSource
// has the cluster in its bootstrap, and uses only the endpoints. See decision 0077.
func (b *Part) directCluster() error {
	if !b.hasDirectCluster() {
		return nil
	}
	address := SocketAddress(b.parent.Direct.Addr().String(), int(b.parent.Direct.Port()))
	return b.fixedCluster(directClusterName, localApp, singleEndpoint(directClusterName, address), b.ruleMetadata())
}

// connectsDirectly reports whether the direct cluster has the same effect as the cluster of the local service.
func (b *Part) connectsDirectly() bool {
	state, timeout := b.parent.directState, connectTimeout
	if state.Static {
		timeout = backlogTimeout
	}
	return b.hasDirectCluster() && proxycfg.LocalAddress(&b.Proxy.Proxy) == b.parent.Direct && b.Config.LocalCluster == "" &&
		b.Config.MaxInboundConnections <= 0 && milliseconds(b.Config.LocalConnectTimeoutMs, timeout) == timeout && !state.SourceChanged
}
