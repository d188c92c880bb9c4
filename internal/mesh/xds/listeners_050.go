package xds

import (
	"cmp"

	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xdstransport"
	"github.com/lictor/lictor/internal/model/catalog"
)

// hasFilter050 reports whether a running proxy has the filter of release 0.5.0 that truncated uploads. Removing it would replace the
// listener, and so close its WebSockets and streams. It therefore stays until the proxy restarts, and the routes disable it.
func (b *Part) hasFilter050(protocol string) bool {
	ownBuffer := b.Config.RequestBufferKB != nil && *b.Config.RequestBufferKB > 0
	supported := !b.Version.Before(sharedLua) && b.common.Kind != catalog.KindMeshGateway
	return b.listeners == Listeners050 && protocol == proxycfg.HTTP && supported && !ownBuffer
}

// KeepFilter050 adds the filter of hasFilter050. The listener's routes need DisableFilter050.
func (b *Part) KeepFilter050(c *HTTPFilters, protocol string) {
	if !b.hasFilter050(protocol) {
		return
	}
	filter, err := xdstransport.Filter050(b.Config.RequestBufferKB == nil)
	if err != nil {
		c.Err = cmp.Or(c.Err, err)
		return
	}
	c.Add(xdstransport.Filter050Name, filter)
}

// DisableFilter050 makes all requests skip the filter of hasFilter050.
func (b *Part) DisableFilter050(routes *route.RouteConfiguration, protocol string) error {
	if !b.hasFilter050(protocol) {
		return nil
	}
	disabled, err := Pack(&route.FilterConfig{Disabled: true})
	if err != nil {
		return err
	}
	if routes.TypedPerFilterConfig == nil {
		routes.TypedPerFilterConfig = map[string]*anypb.Any{}
	}
	routes.TypedPerFilterConfig[xdstransport.Filter050Name] = disabled
	return nil
}
