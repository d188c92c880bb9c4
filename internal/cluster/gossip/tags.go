package gossip

import (
	"cmp"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Tags are the properties of an agent in gossip. In a Config, the values of NodeID, Datacenter, Partition and Server
// are taken from the Config. Tags are not authenticated: every member with the gossip key can claim any value.
type Tags struct {
	NodeID     string
	Datacenter string
	Partition  string
	Segment    string
	Server     bool
	Build      string // version of Consul that clients compare; empty means that of this release
	Lictor     string // see version.Full; empty before 0.2.0

	// For servers:
	ACLs          bool
	Bootstrap     bool // may elect itself as leader
	Expect        int  // number of servers to wait for; 0 means none
	UseTLS        bool // the server port accepts TLS
	ServerPort    int
	GRPCPort      int // below 1 means none, as for the ports below
	GRPCTLSPort   int
	WANJoinPort   int
	FormatVersion uint64 // highest supported format version, see fsm.FormatVersion; 0 for the first release

	// ReconnectTimeout of a client agent is the time until other members remove it after a failure; 0 means their
	// default.
	ReconnectTimeout time.Duration
}

const (
	roleServer = "consul"
	roleClient = "node"
)

// tags returns the complete tags of a Config.
func (c *Config) tags() Tags {
	t := c.Tags
	t.NodeID, t.Datacenter, t.Partition, t.Server = c.NodeID, c.Datacenter, c.Partition, c.Server
	return t
}

// encode returns the tags in serf's format.
func (t Tags) encode() map[string]string {
	m := map[string]string{
		"id": t.NodeID, "dc": t.Datacenter, "ap": orDefault(t.Partition), "segment": t.Segment,
		"build": t.Build, "role": roleClient,
		"vsn": "2", "vsn_min": "2", "vsn_max": "3",
	}
	if t.Build == "" {
		m["build"] = version.Consul + ":"
	}
	if t.Lictor != "" {
		m["lictor"] = t.Lictor
	}
	if !t.Server {
		if t.ReconnectTimeout > 0 {
			m["rc_tm"] = t.ReconnectTimeout.String()
		}
		return m
	}
	m["role"], m["raft_vsn"], m["ft_fs"], m["ft_si"], m["acls"] = roleServer, "3", "1", "1", "0"
	for key, set := range map[string]bool{"acls": t.ACLs, "bootstrap": t.Bootstrap, "use_tls": t.UseTLS} {
		if set {
			m[key] = "1"
		}
	}
	for key, n := range map[string]int{
		"port": t.ServerPort, "expect": t.Expect,
		"grpc_port": t.GRPCPort, "grpc_tls_port": t.GRPCTLSPort, "wan_join_port": t.WANJoinPort,
	} {
		if n > 0 {
			m[key] = strconv.Itoa(n)
		}
	}
	if t.FormatVersion > 0 {
		m["ft_log"] = strconv.FormatUint(t.FormatVersion, 10)
	}
	return m
}

// parseTags parses the tags of another member. Invalid values are ignored.
func parseTags(m map[string]string) Tags {
	duration, _ := time.ParseDuration(m["rc_tm"])
	applies, _ := strconv.ParseUint(m["ft_log"], 10, 64)
	return Tags{
		NodeID: m["id"], Datacenter: m["dc"], Partition: orDefault(m["ap"]), Segment: m["segment"],
		Server: m["role"] == roleServer, Build: m["build"], Lictor: m["lictor"],
		ACLs: m["acls"] == "1", Bootstrap: m["bootstrap"] == "1", UseTLS: m["use_tls"] == "1",
		Expect: parseCount(m["expect"]), FormatVersion: applies,
		ServerPort: parsePort(m["port"]), GRPCPort: parsePort(m["grpc_port"]),
		GRPCTLSPort: parsePort(m["grpc_tls_port"]), WANJoinPort: parsePort(m["wan_join_port"]),
		ReconnectTimeout: max(0, duration),
	}
}

// parsePort returns 0 for an invalid port.
func parsePort(text string) int {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return int(n)
}

// maxExpect limits the Expect value of other members.
const maxExpect = 1000

func parseCount(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > maxExpect {
		return 0
	}
	return n
}

func orDefault(partition string) string {
	if partition == "" {
		return tenancy.DefaultName
	}
	return partition
}

// LictorVersion returns the version of Lictor that the member runs, with the commit if the member knows it.
func (m Member) LictorVersion() string { return cmp.Or(m.Tags["lictor"], version.Untagged) }
