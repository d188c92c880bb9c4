package taskdefinition

import (
	"net/url"
	"strconv"
)

const defaultReadyPort = 22000 // port for readiness probes of the proxy

// dataplanePorts are the ports of Envoy's admin API and the lifecycle API.
var dataplanePorts = []int{19000, 20300}

// configServers configures the servers of a task without a client agent.
type configServers struct {
	Hosts string       `json:"hosts"`
	HTTP  configServer `json:"http"`
	GRPC  configServer `json:"grpc"`
}

type configServer struct {
	Port  int   `json:"port"`
	HTTPS *bool `json:"https,omitempty"`
	TLS   *bool `json:"tls,omitempty"`
}

type configSwitch struct {
	Enabled   bool          `json:"enabled"`
	ConsulDNS *configSwitch `json:"consulDNS,omitempty"`
}

// servers parses server_addr, which was validated before.
func (d *decorator) servers() *configServers {
	u, _ := url.Parse(d.ServerAddr)
	s := &configServers{Hosts: u.Hostname(), HTTP: configServer{Port: 8501}, GRPC: configServer{Port: 8503}}
	if u.Scheme == "http" {
		no := false
		s.HTTP, s.GRPC = configServer{Port: 8500, HTTPS: &no}, configServer{Port: 8502, TLS: &no}
	}
	if port, err := strconv.Atoi(u.Port()); err == nil {
		s.HTTP.Port = port
	}
	if d.GRPCPort != 0 {
		s.GRPC.Port = d.GRPCPort
	}
	return s
}
