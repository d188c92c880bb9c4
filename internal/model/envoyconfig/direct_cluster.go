package envoyconfig

import (
	"math"
	"net/netip"
	"runtime"
)

const (
	// LocalCluster is the cluster of the local service.
	LocalCluster = "local_app"
	// DirectCluster leads to Bootstrap.Direct. Its prefix is not that of the clusters with rules, which is followed by names that users
	// choose.
	DirectCluster = "direct~" + LocalCluster
)

// The level and the name of Linux's socket option IP_BIND_ADDRESS_NO_PORT. See relay.DelayPortChoice.
const (
	SolIP               = 0
	IPBindAddressNoPort = 24
)

func (b Bootstrap) hasDirectSource() bool { return b.Direct.IsValid() && b.DirectSource.IsValid() }

// directCluster returns the servers' DirectCluster with a source address. Envoy ignores a discovered cluster with the name of a static
// one, and still discovers its endpoints. So no server of any release can replace it, which would freeze the rules of open connections.
// Its connect timeout is the default of local_connect_timeout_ms.
func (b Bootstrap) directCluster() object {
	bind := object{"source_address": address(netip.AddrPortFrom(b.DirectSource, 0))["socket_address"]}
	if runtime.GOOS == "linux" {
		bind["socket_options"] = []any{object{"level": SolIP, "name": IPBindAddressNoPort, "int_value": 1, "state": "STATE_PREBIND"}}
	}
	const unlimited uint32 = math.MaxUint32
	limits := object{"max_connections": unlimited, "max_pending_requests": unlimited, "max_requests": unlimited, "max_retries": unlimited}
	return object{
		"name": DirectCluster, "alt_stat_name": LocalCluster, "type": "EDS", "connect_timeout": "120s",
		"eds_cluster_config":   object{"eds_config": object{"ads": object{}, "resource_api_version": "V3"}},
		"common_lb_config":     object{"healthy_panic_threshold": object{}},
		"circuit_breakers":     object{"thresholds": []any{limits}},
		"upstream_bind_config": bind,
	}
}
