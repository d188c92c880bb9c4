package calldiag

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// gatewayCodes has the codes for the settings that a gateway has in other places than a sidecar.
var gatewayCodes = map[catalog.Kind]map[finding.Code]finding.Code{
	catalog.KindIngressGateway: {
		finding.OutboundLimit:       finding.IngressGatewayLimit,
		finding.OutboundIdleTimeout: finding.IngressGatewayIdleTimeout,
	},
	catalog.KindAPIGateway: {
		finding.OutboundLimit:       finding.APIGatewayLimit,
		finding.OutboundTimeout:     finding.APIGatewayTimeout,
		finding.OutboundIdleTimeout: finding.APIGatewayIdleTimeout,
	},
	catalog.KindTerminatingGateway: {
		finding.ProxyUnreachable: finding.ExternalUnreachable,
		finding.HandshakeFails:   finding.ExternalHandshakeFails,
	},
}

// overrideCodes has the codes for a caller that overrides the protocol.
var overrideCodes = map[finding.Code]finding.Code{
	finding.OutboundNotHTTP:   finding.OverrideRejectsRequests,
	finding.ResponsesRejected: finding.OverrideRejectsResponses,
}

// isShort reports whether a connect timeout is a likelier cause than the network.
func isShort(timeout time.Duration) bool { return 0 < timeout && timeout < time.Second }

// inboundSetting returns the code for a setting that may cause failures of the called proxies, or else code. It adds its values.
func (c *calls) inboundSetting(code finding.Code, all failures, values finding.Values) finding.Code {
	switch defaults, mesh := c.service.Defaults, c.Partitions[c.to.Partition].Mesh; {
	case c.isFromLoadBalancer(): // no setting of the mesh applies
		return cmp.Or(loadBalancerCodes[code], code)
	case code == finding.AppNotListening && defaults != nil:
		if timeout := time.Duration(defaults.ServiceDefaults.LocalConnectTimeoutMs) * time.Millisecond; isShort(timeout) {
			values["timeout"] = timeout
			return finding.AppConnectTimeout
		}
	case code == finding.InboundNotHTTP && mesh != nil && mesh.Mesh.Normalization().HeadersWithUnderscoresAction == "REJECT_REQUEST":
		return finding.InboundUnderscores
	case code == finding.AppTooLate && c.endedByCallers() && !c.onlySome(all): // a setting would affect all tasks
		return finding.EndedByCallingProxy
	}
	return code
}

// endedByCallers reports whether timeouts and limits of the calling proxies explain the abandoned calls.
func (c *calls) endedByCallers() bool {
	settings := []finding.Code{finding.OutboundTimeout, finding.OutboundIdleTimeout, finding.OutboundLimit}
	var ended uint64
	for source, all := range c.callers {
		switch code, _, _ := c.mainError(source); {
		case code == finding.CallerGivesUp:
			return false
		case slices.Contains(settings, code) && c.mayRead(source):
			ended += all[causeOf(code)].failed()
		}
	}
	return 2*ended >= c.inbound[callstats.Abandoned].failed() // the periods of the reports differ
}

// callerSetting is inboundSetting for the failures of a caller.
func (c *calls) callerSetting(source configentry.Service, code finding.Code, values finding.Values) finding.Code {
	if own := gatewayCodes[c.Service(source).kind()][code]; own != "" {
		return own
	}
	protocol, timeout := c.upstreamConfig(source)
	if code == finding.ProxyUnreachable {
		setting := finding.Values{"field": "ConnectTimeoutMs", "kind": configentry.KindServiceDefaults, "entry": source}
		if e := c.service.Resolver; e != nil && timeout <= 0 {
			setting = finding.Values{"field": "ConnectTimeout", "kind": e.Kind, "entry": c.to}
			timeout = time.Duration(e.ServiceResolver.ConnectTimeout)
		}
		if isShort(timeout) {
			maps.Copy(values, setting)
			values["timeout"] = timeout
			return finding.ShortConnectTimeout
		}
	}
	overrides := protocol != "" && (c.service.Defaults == nil || c.service.Defaults.ServiceDefaults.Protocol != protocol)
	if own := overrideCodes[code]; own != "" && overrides {
		values["protocol"] = strconv.Quote(protocol)
		return own
	}
	return code
}

// upstreamConfig returns what a caller overrides for its calls to the service.
func (c *calls) upstreamConfig(source configentry.Service) (protocol string, connectTimeout time.Duration) {
	s := c.Service(source)
	if s.Defaults != nil {
		config := proxycfg.ResolveCentral(source.Scope, nil, s.Defaults.ServiceDefaults).Upstream(c.to, nil).Config
		protocol, _ = config["protocol"].(string)
		ms, _ := config["connect_timeout_ms"].(float64)
		connectTimeout = time.Duration(ms) * time.Millisecond
	}
	for _, p := range s.Sidecars {
		for i := range p.Proxy.Upstreams {
			u := &p.Proxy.Upstreams[i]
			if own, _ := u.Config["protocol"].(string); own != "" && p.UpstreamService(u) == c.to {
				protocol = own
			}
		}
	}
	return protocol, connectTimeout
}
