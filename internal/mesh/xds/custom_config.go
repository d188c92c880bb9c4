package xds

import (
	"errors"
	"strings"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// customConfig is Envoy configuration written by a user, and the part of the proxy it belongs to.
type customConfig struct{ part, text string }

// ErrCustomRejected is among the errors of Build while it leaves out a custom configuration that Envoy has rejected.
var ErrCustomRejected = errors.New("Envoy rejected the custom configuration in an envoy_*_json setting")

// customText returns the Envoy configuration in the settings of a part, "" if there is none.
func customText(settings any) string {
	var own envoyconfig.Settings
	var upstream envoyconfig.UpstreamSettings
	switch s := settings.(type) {
	case catalog.Service:
		_ = envoyconfig.Decode(s.Proxy.Config, &own) // Build reports the error
	case *proxycfg.Upstream:
		_ = envoyconfig.Decode(s.Config, &upstream)
	}
	return own.PublicListener + own.LocalCluster + upstream.Listener + upstream.Cluster
}

// Rejected processes an error message from Envoy about rejected resources. It reports whether the next Build returns
// other resources: without ::1 or the custom configuration named in the message. A port in use is not the fault of the
// configuration.
func (m *Builder) Rejected(complaint string) bool {
	if m.rejectedIPv6(complaint) {
		return true
	}
	if strings.Contains(complaint, "cannot bind") {
		return false
	}
	other := false
	for name, h := range m.custom {
		named := strings.Contains(complaint, " "+name+": ") || strings.Contains(complaint, "\n"+name+": ")
		if named && m.rejected[h.part] != h.text {
			if m.rejected == nil {
				m.rejected = map[string]string{}
			}
			m.rejected[h.part], other = h.text, true
		}
	}
	return other
}

// recordCustom records the resources made from a custom configuration.
func (m *Builder) recordCustom(h customConfig, made Resources) {
	for _, kind := range []Type{Cluster, Listener} {
		for name := range made[kind] {
			m.custom[name] = h
		}
	}
}
