package callstats

import (
	"cmp"
	"context"
	"net"
	"strconv"
)

// hostKey identifies an instance in a cluster of Envoy.
type hostKey struct{ cluster, address string }

// hostCount has the failures of an instance since Envoy has known it.
type hostCount struct{ connections, requests uint64 }

// hostStatus is an instance in the response of Envoy's /clusters.
type hostStatus struct {
	Address struct {
		Socket struct {
			Address string
			Port    int `json:"port_value"`
		} `json:"socket_address"`
	}
	Stats []struct {
		Name  string
		Value uint64 `json:",string"`
	}
}

func (h *hostStatus) count() hostCount {
	s := map[string]uint64{}
	for _, stat := range h.Stats {
		s[stat.Name] = stat.Value
	}
	return hostCount{s["cx_connect_fail"], less(s["rq_total"]+s["rq_timeout"], s["rq_success"]+s["rq_error"]+s["rq_active"])}
}

// observeInstances counts the attempts without a response by instance. The list is long, so it is read only after such attempts.
func (e *Envoy) observeInstances(ctx context.Context) {
	failing := map[string]*clusterCount{}
	for name, c := range e.counts {
		if name != localApp && (c.change("cx_connect_fail", "rq_timeout") > 0 || c.calls.Codes[CodeAbandoned] > 0) {
			failing[name] = c
		}
	}
	var response struct {
		Clusters []struct {
			Name  string
			Stat  string       `json:"observability_name"`
			Hosts []hostStatus `json:"host_statuses"`
		} `json:"cluster_statuses"`
	}
	if len(failing) == 0 || e.get(ctx, "/clusters?format=json", &response) != nil {
		return // the findings name no instance
	}
	before := e.hosts
	e.hosts = map[hostKey]hostCount{}
	for _, cluster := range response.Clusters {
		name := cmp.Or(cluster.Stat, cluster.Name)
		to, outbound := parseCluster(name)
		for _, h := range cluster.Hosts {
			key, count := hostKey{cluster.Name, net.JoinHostPort(h.Address.Socket.Address, strconv.Itoa(h.Address.Socket.Port))}, h.count()
			e.hosts[key] = count
			if c := failing[name]; c != nil && outbound {
				requests := min(less(count.requests, before[key].requests), uint64(c.calls.Codes[CodeAbandoned])+c.change("rq_timeout"))
				e.monitor.FailedAttempts(to, key.address, less(count.connections, before[key].connections)+requests)
			}
		}
	}
}
