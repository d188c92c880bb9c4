package taskdefinition

import (
	"net/url"
	"strconv"
)

// Kinds of tasks.
const (
	clientKind    = "client"
	dataplaneKind = "dataplane"
	sidecarKind   = "sidecar"
)

func (s *taskSettings) withoutAgent() bool { return s.Kind == dataplaneKind || s.Kind == sidecarKind }

const (
	defaultReadyPort = 22000 // port for readiness probes of the proxy
	dataplaneMemory  = 32    // in MiB, without Envoy
)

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

// dataplaneContainers returns the containers of a task without a client agent.
func (d *decorator) dataplaneContainers(config string) []container {
	first, last := d.meshInit(config), d.healthSync(config)
	last.MountPoints[0].ReadOnly = true
	for _, s := range d.secrets() {
		if s.value != "" {
			first.Secrets = append(first.Secrets, secretVariable{s.variable, s.value})
		}
	}
	if d.HTTPSCASecret != "" {
		last.Secrets = []secretVariable{{"CONSUL_HTTPS_CACERT_PEM", d.HTTPSCASecret}}
	}
	proxy := d.proxy()
	proxy.Name, proxy.Image, proxy.MemoryReservation = dataplane, d.ConsulECSImage, dataplaneMemory
	proxy.EntryPoint = []string{copiedBinary, "dataplane"}
	proxy.Command = []string{"-config-file", dataDir + "/consul-dataplane.json"}
	if d.EnvoyImage != "" {
		proxy.Image, proxy.MemoryReservation = d.EnvoyImage, dataplaneMemory+proxyMemory
		proxy.Command = append(proxy.Command, "-envoy-executable-path", "envoy")
	}
	proxy.HealthCheck.Command[len(proxy.HealthCheck.Command)-1] = "127.0.0.1:" + strconv.Itoa(d.readyPort)
	if d.transparent() { // the redirect rules exclude these containers by user ID
		first.User, first.LinuxParameters.Capabilities = "0", &capabilities{[]string{"NET_ADMIN"}}
		proxy.User, last.User = "5995", "5996"
	}
	if len(d.NamePorts) > 0 { // root lets the group 0 write the task's hosts file
		first.User, proxy.User = "0", "65532:0"
	}
	for _, c := range []*container{&first, &proxy, &last} {
		d.addCarriedVariables(c)
	}
	return []container{first, proxy, last}
}
