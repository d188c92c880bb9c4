package envoystate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// maxPage limits a response of the admin API, in bytes.
const maxPage = 16 << 20

// statistics matches the counters and gauges that explain failing calls.
const statistics = `^server\.uptime$|^control_plane\.connected_state$|\.update_rejected$` +
	`|\.upstream_(rq_(total|active|[1-5]xx|timeout|retry|cancelled|[rt]x_reset|pending_active|(pending|active)_overflow)` +
	`|cx_(total|active|connect_fail|connect_timeout|none_healthy|overflow|protocol_error))$` +
	`|\.ssl\.(connection_error|fail_verify_.*)$|\.ejections_enforced_total$` +
	`|^(http|tcp)\..*\.downstream_(cx_(total|protocol_error)|rq_(total|active|[1-5]xx|(idle|header)_timeout|too_large))$` +
	`|http2\.header_(overflow|list_size_too_large)$|\.downstream_(pre_cx|cx_transport_socket_connect)_timeout$` +
	`|(rbac|jwt_authn)\.(allowed|denied|jwks_fetch_.*)$|rate_limit\.enforced$|limited_connections$`

type statsPage struct {
	Stats []struct {
		Name  string
		Value uint64
	}
}

type clustersPage struct {
	Clusters []struct {
		Name      string
		StatsName string `json:"observability_name"`
		Hosts     []host `json:"host_statuses"`
	} `json:"cluster_statuses"`
}

type host struct {
	Address struct {
		Socket struct {
			Address string
			Port    int `json:"port_value"`
		} `json:"socket_address"`
		Pipe struct{ Path string }
	}
	Stats []struct {
		Name  string
		Value uint64 `json:",string"`
	}
	Health struct {
		Catalog string `json:"eds_health_status"`
		Ejected bool   `json:"failed_outlier_check"`
		Failed  bool   `json:"failed_active_health_check"`
	} `json:"health_status"`
}

// Read returns the state of the Envoy with an admin address, or one with only an Error.
func Read(ctx context.Context, admin string) State {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var info struct{ Version string }
	var stats statsPage
	var clusters clustersPage
	var listeners struct {
		Active  []struct{ Name string } `json:"listener_statuses"`
		Configs []struct {
			Name  string
			Error struct{ Details string } `json:"error_state"`
		}
	}
	for path, page := range map[string]any{
		"/server_info": &info, "/clusters?format=json": &clusters, "/listeners?format=json": &listeners,
		"/stats?format=json&usedonly&filter=" + url.QueryEscape(statistics):     &stats,
		"/config_dump?resource=dynamic_listeners&mask=name,error_state.details": &listeners,
	} {
		if err := get(ctx, "http://"+admin+path, page); err != nil {
			return State{Error: fmt.Sprintf("Envoy's admin API at %s: %v", admin, err)}
		}
	}
	var s State
	_, build, _ := strings.Cut(info.Version, "/") // after the commit
	s.Version, _, _ = strings.Cut(build, "/")
	for _, l := range listeners.Active {
		s.Listeners = append(s.Listeners, l.Name)
	}
	slices.Sort(s.Listeners)
	for _, l := range listeners.Configs {
		if l.Name != "" && l.Error.Details != "" { // Envoy repeats each error without the name
			s.Rejected = append(s.Rejected, "listener "+l.Name+": "+Redact(l.Error.Details))
		}
	}
	s.addCounters(&stats, s.addClusters(&clusters))
	return s
}

func get(ctx context.Context, address string, page any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", request.URL.Path, response.Status)
	}
	return json.NewDecoder(io.LimitReader(response.Body, maxPage)).Decode(page)
}

// addClusters returns the counters of each cluster by the prefix of its statistics.
func (s *State) addClusters(page *clustersPage) map[string]map[string]uint64 {
	counters := map[string]map[string]uint64{}
	for _, c := range page.Clusters {
		prefix := "cluster." + strings.ReplaceAll(cmp.Or(c.StatsName, c.Name), ":", "_")
		if counters[prefix] == nil {
			counters[prefix] = map[string]uint64{}
		}
		cluster := Cluster{Name: c.Name, Counters: counters[prefix]}
		for _, h := range c.Hosts {
			if !strings.HasPrefix(h.Address.Pipe.Path, "unused-") { // a placeholder of package xds, which is always unhealthy
				cluster.Endpoints = append(cluster.Endpoints, h.endpoint())
			}
		}
		slices.SortFunc(cluster.Endpoints, func(a, b Endpoint) int { return cmp.Compare(a.Address, b.Address) })
		s.Clusters = append(s.Clusters, cluster)
	}
	slices.SortFunc(s.Clusters, func(a, b Cluster) int { return cmp.Compare(a.Name, b.Name) })
	return counters
}

func (h *host) endpoint() Endpoint {
	e := Endpoint{
		Address: cmp.Or(h.Address.Pipe.Path, "internal"), Health: strings.ToLower(cmp.Or(h.Health.Catalog, "unknown")),
		Counters: map[string]uint64{},
	}
	if socket := h.Address.Socket; socket.Address != "" {
		e.Address = net.JoinHostPort(socket.Address, strconv.Itoa(socket.Port))
	}
	if h.Health.Ejected {
		e.Health = "ejected"
	} else if h.Health.Failed {
		e.Health = "unhealthy"
	}
	for _, stat := range h.Stats {
		if stat.Value > 0 {
			e.Counters[stat.Name] = stat.Value
		}
	}
	return e
}

func (s *State) addCounters(page *statsPage, clusters map[string]map[string]uint64) {
	s.Counters = map[string]uint64{}
	for _, stat := range page.Stats {
		switch name := stat.Name; {
		case stat.Value == 0 || strings.HasPrefix(name, "http.admin."):
		case name == "server.uptime":
			s.Uptime = stat.Value
		case name == "control_plane.connected_state":
			s.Connected = true
		case !strings.HasPrefix(name, "cluster.") || strings.HasSuffix(name, ".update_rejected"):
			s.Counters[name] = stat.Value
		default: // the statistics by origin and zone are duplicates, and match no cluster
			prefix := strings.TrimSuffix(strings.TrimSuffix(name[:strings.LastIndexByte(name, '.')], ".ssl"), ".outlier_detection")
			if counters := clusters[prefix]; counters != nil {
				counters[name[len(prefix)+1:]] = stat.Value
			}
		}
	}
}
