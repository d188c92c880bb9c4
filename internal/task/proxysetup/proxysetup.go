// Package proxysetup prepares a task without a client agent for its proxy: the hosts file, the redirection of traffic and
// the dataplane's configuration. That is all that needs root.
package proxysetup

import (
	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/sdk/iptables"

	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

// Setup prepares the proxy of a task in two steps: before the login, and after the registration.
type Setup struct {
	*taskenv.Env
	token *tasktoken.IAM
	proxy *api.CatalogRegistration
	host  host
	rules *iptables.Config // nil without redirection
}

// New returns the setup of a task whose metadata has been read.
func New(env *taskenv.Env, token *tasktoken.IAM, proxy *api.CatalogRegistration) *Setup {
	return &Setup{Env: env, token: token, proxy: proxy, host: ownHost(env.Getenv)}
}

// dataplaneConfig returns the dataplane's configuration, without credentials.
func (s *Setup) dataplaneConfig() *dataplane.Config {
	config := dataplane.Defaults()
	servers := s.Config.ConsulServers
	config.Consul.Addresses = servers.Hosts
	config.Consul.GRPCPort = servers.GRPC.Port
	config.Consul.ServerWatchDisabled = servers.SkipServerWatch
	config.Consul.TLS = dataplane.TLS{Disabled: true}
	if servers.GRPC.Secure() {
		config.Consul.TLS = dataplane.TLS{CACertsPath: servers.GRPC.CACertFile, ServerName: servers.GRPC.TLSServerName}
	}

	service := s.proxy.Service
	config.Proxy = dataplane.Instance{NodeName: s.proxy.Node, ID: service.ID, Namespace: service.Namespace, Partition: s.proxy.Partition}
	config.Envoy.ReadyBindAddress = "127.0.0.1"
	config.Envoy.ReadyBindPort = s.Config.ReadyPort()
	// A second worker gets no further CPU time in such a task, and makes each call more expensive. See decision 121.
	if cpu := s.Task.Limits.CPU; cpu > 0 && cpu <= 1 {
		config.Envoy.Concurrency = 1
	}
	config.Logging.LogLevel = s.Config.LogLevel

	config.Names = dataplane.Names{Ports: s.Config.Names.Ports, HostsFile: s.host.hosts, Task: s.Task.ID()}
	config.Application = applicationPorts(s.Config, s.Task)
	if s.rules != nil && s.rules.ConsulDNSPort != 0 {
		config.DNSServer.Bind = dataplane.Bind{BindAddress: s.rules.ConsulDNSIP, BindPort: s.rules.ConsulDNSPort}
		config.DNSServer.ResolvConf = s.host.resolver
	}
	return config
}
