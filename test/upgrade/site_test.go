//go:build ci || release

package upgrade

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/cluster"
)

// The data in the archives refers to these secrets, and to the names and addresses in hosts with the default ports.
const (
	archiveNetwork   = "127.88.50."
	archiveToken     = "11111111-2222-3333-4444-555555555555"
	archiveGossipKey = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
)

// hosts are the agents of a site, by the name of their data directory. number ends the IP address.
var hosts = map[string]struct{ node, number string }{
	"server":   {"srv1", "1"},
	"restored": {"srv2", "2"}, // not in archives
	"peer":     {"srv4", "4"}, // the only server of another cluster
	"strict":   {"srv5", "5"}, // the only server of the strict cluster
	"client":   {"cli11", "11"},
}

const clientConfig = `node_name = %q
data_dir = %q
retry_join = [%q]
retry_interval = "1s"
encrypt = %q
auto_encrypt { tls = true }
tls { defaults { ca_file = %q, verify_outgoing = true } }
acl {
  enabled = true
  default_policy = "deny"
  enable_token_persistence = true
  tokens { agent = %q }
}
`

// site runs agents on a directory with the layout of an archive.
type site struct {
	t           *testing.T
	dir, binary string
	network     string          // the start of its IP addresses
	env         []string        // of agents and commands
	files       agentproc.Files // the CA, and the certificate of all servers
}

// tryReserve uses an IP address as a lock among all tests on this machine. It is held until the end of the test.
func tryReserve(t *testing.T, ip string) bool {
	t.Helper()
	lock, err := net.Listen("tcp", ip+":8300")
	if errors.Is(err, syscall.EADDRINUSE) {
		return false
	}
	must(t, err)
	t.Cleanup(func() { _ = lock.Close() })
	return true
}

// reserve waits until tryReserve succeeds.
func reserve(t *testing.T, ip string) {
	t.Helper()
	tick := time.Tick(time.Second)
	for !tryReserve(t, ip) {
		<-tick
	}
}

// freeNetwork reserves the addresses of a site that opens no released archive.
func freeNetwork(t *testing.T) string {
	t.Helper()
	for n := 200; ; n++ {
		if network := fmt.Sprintf("127.88.%d.", n); tryReserve(t, network+"254") {
			return network
		}
	}
}

// newSite unpacks an archive, if one is given, into a new directory.
func newSite(t *testing.T, binary, network, archive string) *site {
	t.Helper()
	certs := t.TempDir()
	s := &site{t: t, dir: t.TempDir(), binary: binary, network: network, files: agentproc.Files{
		Config: filepath.Join(certs, "agent.hcl"),
		CA:     filepath.Join(certs, "ca.pem"), Cert: filepath.Join(certs, "cert.pem"), Key: filepath.Join(certs, "key.pem"),
	}}
	authority, err := cluster.NewCA()
	must(t, err)
	must(t, os.WriteFile(s.files.CA, authority.Cert, 0o600))
	must(t, s.files.WriteCertificate(authority, ca.ServerNames{}, time.Hour))
	if archive != "" {
		unpack(t, archive, s.dir)
	}
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) has(name string) bool {
	_, err := os.Stat(s.path(name))
	return err == nil
}

func (s *site) read(name string) []byte {
	s.t.Helper()
	data, err := os.ReadFile(s.path(name))
	must(s.t, err)
	return data
}

// agent is a running agent of a site.
type agent struct {
	client
	*agentproc.Process
}

// start starts one of hosts and waits until it accepts writes.
func (s *site) start(name string) agent {
	s.t.Helper()
	host, files := hosts[name], s.files
	files.Data = s.path(name)
	ip := s.network + host.number
	if name == "client" {
		config := fmt.Sprintf(clientConfig, host.node, files.Data, s.network+hosts["server"].number, archiveGossipKey, files.CA, archiveToken)
		must(s.t, os.WriteFile(files.Config, []byte(config), 0o600))
	} else {
		server := agentproc.Server{Name: host.node, Files: files, Expect: 1, GossipKey: archiveGossipKey, Management: archiveToken}
		server.RaftMultiplier = 1 // a single server cannot lose an election
		if s.binary == currentBinary() {
			server.More = `observed_calls_retention = "876000h"` // the calls in an archive would expire after 30 days
		}
		must(s.t, server.WriteConfig())
	}
	a := agent{
		client:  client{addr: ip + ":8500", token: archiveToken},
		Process: &agentproc.Process{Cmd: exec.Command(s.binary, "agent", "-config-file", files.Config, "-bind", ip, "-client", ip)},
	}
	a.Cmd.Env = s.environment(client{})
	must(s.t, a.Start())
	s.t.Cleanup(func() {
		a.Kill()
		if s.t.Failed() {
			s.t.Logf("%s printed:\n%s", name, a.Log())
		}
	})
	must(s.t, a.Await(agentproc.Ready, 1))
	a.awaitWritable(s.t)
	return a
}

// stop sends SIGTERM and waits for the exit.
func (s *site) stop(a agent) {
	s.t.Helper()
	must(s.t, a.Cmd.Process.Signal(syscall.SIGTERM))
	must(s.t, a.News.Await("the exit of the agent", func() (bool, error) { return a.Exited(), nil }))
}

// command returns a consul command for an agent.
func (s *site) command(a agent, args ...string) *exec.Cmd {
	cmd := exec.Command(s.binary, args...)
	cmd.Env = s.environment(a.client)
	return cmd
}

func (s *site) environment(c client) []string {
	return append([]string{"CONSUL_HTTP_ADDR=" + c.addr, "CONSUL_HTTP_TOKEN=" + c.token, "AWS_EC2_METADATA_DISABLED=true"}, s.env...)
}

// rows returns the lists of rows in a snapshot file by table, as this commit decodes them.
func (s *site) rows(file string) jsonObject {
	s.t.Helper()
	output, err := exec.Command(currentBinary(), "snapshot", "decode", file).CombinedOutput()
	if err != nil {
		s.t.Fatalf("snapshot decode: %v\n%s", err, output)
	}
	tables := jsonObject{}
	for line := range bytes.Lines(output) {
		var row struct {
			Type string
			Data any
		}
		must(s.t, json.Unmarshal(line, &row))
		if meta, _ := row.Data.(jsonObject); row.Type == "meta" && meta["Restored"] != nil {
			tables["restored"] = meta["Restored"] // where archives have the record of a restore
		}
		rows, _ := tables[row.Type].([]any)
		tables[row.Type] = append(rows, row.Data)
	}
	return tables
}

func (s *site) run(cmd *exec.Cmd) {
	s.t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

// awaitSync waits until the client agent has synchronized its services with the catalog.
func (s *site) awaitSync(clientAgent, server agent) {
	s.t.Helper()
	must(s.t, clientAgent.put("agent/service/register", `{"Name": "probe"}`))
	await(s.t, "register a service", func() error { return server.count("catalog/service/probe", 1) })
	must(s.t, clientAgent.put("agent/service/deregister/probe", ""))
	await(s.t, "deregister a service", func() error { return server.count("catalog/service/probe", 0) })
}
