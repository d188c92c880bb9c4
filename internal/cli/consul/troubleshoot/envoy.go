package troubleshoot

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/ca"
)

// adminTimeout is the timeout for a response of Envoy's admin interface.
const adminTimeout = 10 * time.Second

// envoy is the configuration and the state of a running Envoy, from its admin interface.
type envoy struct {
	id           string // node ID of the proxy
	listeners    []listener
	clusters     map[string]cluster
	routes       map[string]routes
	filters      map[string]filter // filters with a separate configuration (ECDS)
	hosts        map[string][]host // by cluster
	certs        []certificates
	rejected     []string // rejected configurations with the errors
	disconnected bool     // no connection to the xDS server

	transparent bool
}

type listener struct {
	Name             string
	TrafficDirection string        `json:"traffic_direction"`
	FilterChains     []filterChain `json:"filter_chains"`
	warming          bool          // waits for a certificate or for routes
}

type filterChain struct {
	Match struct {
		PrefixRanges []struct {
			AddressPrefix string `json:"address_prefix"`
			PrefixLen     int    `json:"prefix_len"`
		} `json:"prefix_ranges"`
	} `json:"filter_chain_match"`
	Filters []filter
}

type filter struct {
	Name   string
	Config *struct { // nil for filters with ECDS: see envoy.filters
		destination
		StatPrefix  string  `json:"stat_prefix"`
		RouteConfig *routes `json:"route_config"`
		RDS         struct {
			Name string `json:"route_config_name"`
		}
	} `json:"typed_config"`
}

// destination is the cluster, or the weighted clusters, of a filter or route.
type destination struct {
	Cluster  string
	Weighted struct {
		Clusters []struct{ Name string }
	} `json:"weighted_clusters"`
}

func (d *destination) clusters() []string {
	var all []string
	if d.Cluster != "" {
		all = append(all, d.Cluster)
	}
	for _, c := range d.Weighted.Clusters {
		all = append(all, c.Name)
	}
	return all
}

type routes struct {
	Name  string
	Hosts []struct {
		Routes []struct{ Route destination }
	} `json:"virtual_hosts"`
}

type cluster struct {
	Name string
	Type struct {
		Config struct{ Clusters []string } `json:"typed_config"`
	} `json:"cluster_type"`
}

// rejection is the error of a rejected configuration.
type rejection struct{ Details string }

// dump is the part of Envoy's config_dump that concerns upstreams.
type dump struct {
	Configs []struct {
		Bootstrap struct{ Node struct{ ID string } }
		Listeners []struct {
			Name    string
			Active  *struct{ Listener listener } `json:"active_state"`
			Warming *struct{ Listener listener } `json:"warming_state"`
			Error   *rejection                   `json:"error_state"`
		} `json:"dynamic_listeners"`
		StaticListeners []struct{ Listener listener } `json:"static_listeners"`
		StaticClusters  []clusterState                `json:"static_clusters"`
		ActiveClusters  []clusterState                `json:"dynamic_active_clusters"`
		WarmingClusters []clusterState                `json:"dynamic_warming_clusters"`
		Routes          []struct {
			Config routes     `json:"route_config"`
			Error  *rejection `json:"error_state"`
		} `json:"dynamic_route_configs"`
		Filters []struct {
			Filter filter `json:"ecds_filter"`
		} `json:"ecds_filters"`
	}
}

type clusterState struct {
	Cluster cluster
	Error   *rejection `json:"error_state"`
}

type host struct {
	Address struct {
		Socket struct {
			Address string
			Port    int `json:"port_value"`
		} `json:"socket_address"`
	}
	Stats []struct {
		Name  string
		Value int `json:",string"`
	}
	Health struct {
		Catalog string `json:"eds_health_status"`
		Ejected bool   `json:"failed_outlier_check"`
	} `json:"health_status"`
}

func (h *host) String() string {
	return fmt.Sprintf("%s:%d", h.Address.Socket.Address, h.Address.Socket.Port)
}

func (h *host) stat(name string) int {
	for _, s := range h.Stats {
		if s.Name == name {
			return s.Value
		}
	}
	return 0
}

type certificates struct {
	CA    []certificate `json:"ca_cert"`
	Chain []certificate `json:"cert_chain"`
}

type certificate struct {
	Names []struct{ URI string } `json:"subject_alt_names"`
	From  time.Time              `json:"valid_from"`
	Until time.Time              `json:"expiration_time"`
}

// service returns the service in the SPIFFE ID of a certificate.
func (c *certificate) service() (ca.ServiceID, bool) {
	for _, name := range c.Names {
		if uri, err := url.Parse(name.URI); err == nil {
			if id, err := ca.ParseServiceID(uri); err == nil {
				return id, true
			}
		}
	}
	return ca.ServiceID{}, false
}

// adminAddr is the address of Envoy's admin interface.
type adminAddr string

const defaultAdmin = "127.0.0.1:19000"

func (e *adminAddr) flag(fs *flag.FlagSet) {
	fs.StringVar((*string)(e), "envoy-admin-endpoint", defaultAdmin, "`address` of Envoy's admin interface")
}

// get sends a GET request and decodes the JSON response into out.
func (e adminAddr) get(ctx context.Context, path string, out any) error {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+strings.TrimPrefix(string(e), "http://")+path, nil)
	if err != nil {
		return err
	}
	r.Close = true
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return command.Errorf("%s returned %s: is this Envoy's admin interface?", r.URL, answer.Status)
	}
	return json.NewDecoder(answer.Body).Decode(out)
}

// read collects all data from the admin interface.
func (e adminAddr) read(ctx context.Context) (*envoy, error) {
	var all dump
	var health struct {
		Clusters []struct {
			Name  string
			Hosts []host `json:"host_statuses"`
		} `json:"cluster_statuses"`
	}
	var certs struct{ Certificates []certificates }
	var stats struct{ Stats []struct{ Value *int } }
	for _, question := range []struct {
		path string
		out  any
	}{
		{"/config_dump", &all}, {"/clusters?format=json", &health}, {"/certs", &certs},
		{"/stats?format=json&filter=" + url.QueryEscape(`^control_plane\.connected_state$`), &stats},
	} {
		if err := e.get(ctx, question.path, question.out); err != nil {
			return nil, command.Errorf("Error querying Envoy: %w\n"+
				"Set the address of its admin interface with -envoy-admin-endpoint. For the built-in proxy, use `consul connect explain SRC DST`", err)
		}
	}
	out := &envoy{clusters: map[string]cluster{}, routes: map[string]routes{}, filters: map[string]filter{}, hosts: map[string][]host{}, certs: certs.Certificates}
	out.addConfig(&all)
	out.transparent = slices.ContainsFunc(out.listeners, func(l listener) bool { return strings.HasPrefix(l.Name, "outbound_listener:") })
	for _, c := range health.Clusters {
		out.hosts[c.Name] = c.Hosts
	}
	for _, s := range stats.Stats {
		out.disconnected = out.disconnected || s.Value != nil && *s.Value == 0
	}
	return out, nil
}

// addConfig stores the configuration in a config dump.
func (e *envoy) addConfig(all *dump) {
	refuse := func(what string, why *rejection) {
		// Envoy reports a rejected new listener twice, the second time without its name.
		if why != nil && !slices.ContainsFunc(e.rejected, func(told string) bool { return strings.HasSuffix(told, why.Details) }) {
			e.rejected = append(e.rejected, what+": "+why.Details)
		}
	}
	for _, c := range all.Configs {
		e.id += c.Bootstrap.Node.ID // only one section of the dump has the ID
		for _, l := range c.StaticListeners {
			e.listeners = append(e.listeners, l.Listener)
		}
		for _, l := range c.Listeners {
			refuse("listener "+l.Name, l.Error)
			if l.Active != nil {
				e.listeners = append(e.listeners, l.Active.Listener)
			} else if l.Warming != nil {
				l.Warming.Listener.warming = true
				e.listeners = append(e.listeners, l.Warming.Listener)
			}
		}
		for _, list := range [][]clusterState{c.StaticClusters, c.ActiveClusters, c.WarmingClusters} {
			for _, s := range list {
				refuse("cluster "+s.Cluster.Name, s.Error)
				e.clusters[s.Cluster.Name] = s.Cluster
			}
		}
		for _, r := range c.Routes {
			refuse("routes "+r.Config.Name, r.Error)
			e.routes[r.Config.Name] = r.Config
		}
		for _, f := range c.Filters {
			e.filters[f.Filter.Name] = f.Filter
		}
	}
}
