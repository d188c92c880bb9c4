package facts

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

var meshVariables = []string{inspect.GossipVariable, inspect.TokenVariable, inspect.AgentCA, inspect.HTTPSCA, inspect.GRPCCA}

// MeshSecrets returns the secrets of the mesh in the task definition. Those of the application are never read.
func (d *Deployment) MeshSecrets() (secrets []taskdef.Secret) {
	for _, c := range d.Definition.MeshContainers() {
		for _, s := range c.Secrets {
			if slices.Contains(meshVariables, s.Name) {
				secrets = append(secrets, s)
			}
		}
	}
	return secrets
}

// SecretRegion returns the region of a secret. A parameter without an ARN is in that of the task.
func (d *Deployment) SecretRegion(valueFrom string) string {
	if secret, err := arn.Parse(valueFrom); err == nil && secret.Service == "secretsmanager" {
		return secret.Region
	}
	return d.Region()
}

// Variable returns the value of a variable of the mesh in a deployment, "" if it has none or its secret cannot be read.
func (f *Facts) Variable(d *Deployment, name string) (value string) {
	for _, c := range d.Definition.MeshContainers() {
		for _, s := range c.Secrets {
			if s.Name == name {
				value = f.Secrets[s.ValueFrom].Value()
			}
		}
		value = cmp.Or(c.Getenv(name), value)
	}
	return value
}

// Network has the connections that tasks need, and the security groups at their ends.
type Network struct {
	Targets    map[*Deployment][]Target // has each running deployment with a network interface
	Unresolved []string                 // the names of servers that have no address on this machine
	Unread     error                    // why some targets are unknown
	EC2        Read[inspect.Network]
	Members    Read[inspect.Network] // EC2 with all members of the groups that -move needs

	Problems map[string]Read[[]finding.Finding] // of the calls, by the partition of their callers
}

// Target is an address that a task connects to.
type Target struct {
	What string
	Addr string
	Port int

	Upstream configentry.Service // zero for a server
}

func (t Target) String() string {
	return fmt.Sprintf("%s at %s", t.What, netip.AddrPortFrom(netip.MustParseAddr(t.Addr), uint16(t.Port)))
}

// Errors of ServerURL.
var (
	ErrNoAddress   = errors.New("the task has no address of the servers")
	ErrExecAddress = errors.New("the task finds its servers with a command")
)

// ServerURL returns the address of the servers' API in the settings of the task. Its error may contain a password.
func (d *Deployment) ServerURL() (*url.URL, error) {
	switch s := d.Config.ConsulServers; {
	case d.Config.ConsulHTTPAddr == "":
		return nil, ErrNoAddress
	case s != nil && strings.HasPrefix(s.Hosts, ecsconfig.ExecHosts):
		return nil, ErrExecAddress
	}
	return url.Parse(d.Config.ConsulHTTPAddr)
}

// Port is a port of the servers with the settings by which a task connects to it. Tasks with the same settings have equal ones.
type Port struct {
	Protocol   string // HTTPS or gRPC
	Host       string
	Number     int
	Secure     bool
	ServerName string // in the certificate, if it differs from Host
	CAVariable string
	CA         string // in PEM; "" for the system's
}

// Address returns the host and the port.
func (p Port) Address() string { return net.JoinHostPort(p.Host, strconv.Itoa(p.Number)) }

// Ports returns the port of the API in the settings of a deployment, and without a client agent that of gRPC; none without a ServerURL.
func (f *Facts) Ports(d *Deployment) []Port {
	u, err := d.ServerURL()
	if err != nil {
		return nil
	}
	withCA := func(p Port, variable string) Port {
		p.CAVariable = variable
		if d.Config.Sidecar && f.Variable(d, variable) == "" && d.Secrets()[variable] == "" { // a sidecar has one for both ports
			p.CAVariable = inspect.AgentCA
		}
		p.CA = f.Variable(d, p.CAVariable)
		return p
	}

	https := Port{Protocol: "HTTPS", Host: u.Hostname(), Number: PortOf(u), Secure: u.Scheme == "https"}
	s := d.Config.ConsulServers
	if s != nil {
		https.ServerName = s.HTTP.TLSServerName
	}
	if s == nil || !d.Config.Dataplane {
		return []Port{withCA(https, inspect.HTTPSCA)}
	}
	grpc := Port{Protocol: "gRPC", Host: u.Hostname(), Number: s.GRPC.Port, Secure: s.GRPC.Secure(), ServerName: s.GRPC.TLSServerName}
	return []Port{withCA(https, inspect.HTTPSCA), withCA(grpc, inspect.GRPCCA)}
}

// PortOf returns the port of a URL, or that of its scheme.
func PortOf(u *url.URL) int {
	if port, err := strconv.Atoi(u.Port()); err == nil {
		return port
	}
	return map[string]int{"http": 80, "https": 443}[u.Scheme]
}

// Settings has the results of connecting with the settings of tasks, but from this machine.
type Settings struct {
	Dials        map[Port]Read[Peer]
	TrustDomains map[Port]Read[string] // of the servers behind a port of the API
	Partitions   map[string]Read[bool] // whether it exists
}

// Peer is the other end of a connection, also of one that has failed.
type Peer struct{ Private bool }

// IsForeign reports whether the address of a deployment is known to lead to the servers of another cluster.
func (f *Facts) IsForeign(d *Deployment) bool {
	ports := f.Ports(d)
	if len(ports) == 0 {
		return false
	}
	own, theirs := f.Servers.TrustDomain.Value(), f.Settings.TrustDomains[ports[0]].Value()
	return own != "" && theirs != "" && own != theirs
}
