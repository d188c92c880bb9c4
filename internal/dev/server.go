package dev

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
)

// restartDelay is the time between the end of a server and its restart. Another server becomes the leader meanwhile.
const restartDelay = 10 * time.Second

// node is a server with its ports.
type node struct {
	name                      string
	http, https, server, serf int
	grpcTLS, dns              int // dns is -1 for all servers except the first
}

// planServers chooses names and ports. The first server has the default ports of the API and of DNS.
func (w *world) planServers() error {
	count := w.opts.Servers
	switch count {
	case 0:
		count = 3
	case 1, 3, 5:
	default:
		return fmt.Errorf("-servers: must be 1, 3 or 5, not %d", count)
	}
	for i := range count {
		ports, err := freeport.Take(6)
		if err != nil {
			return err
		}
		n := &node{
			name: fmt.Sprintf("server-%d", i+1), http: ports[0], https: ports[1], server: ports[2], serf: ports[3], grpcTLS: ports[4], dns: -1,
		}
		if i == 0 {
			anyFree := w.opts.Once || w.datacenter != ""
			n.http = choosePort(w.opts.HTTPPort, 8500, n.http, anyFree)
			n.https = choosePort(w.opts.HTTPSPort, 8501, n.https, anyFree)
			n.dns = choosePort(w.opts.DNSPort, 8600, ports[5], anyFree)
		}
		w.servers = append(w.servers, n)
	}
	return nil
}

// settings has a long last_contact_threshold, with which idle servers exchange fewer messages.
const settings = `bind_addr = "127.0.0.1"
datacenter = %q
pid_file  = %q
ui_config { enabled = true }
autopilot { last_contact_threshold = "2s" }
ports {
  dns      = %d
  http     = %d
  https    = %d
  server   = %d
  serf_lan = %d
  grpc_tls = %d
}
audit {
  enabled = true
  sink "changes" {
    type               = "file"
    format             = "json"
    path               = %q
    delivery_guarantee = "best-effort"
    exclude            = ["GET"]
    rotate_bytes       = 10000000
    rotate_max_files   = 2
  }
}
`

// startServers starts all servers at the same time and waits until each one responds.
func (w *world) startServers(ctx context.Context) (string, error) {
	run, stop := context.WithCancel(context.WithoutCancel(ctx))
	w.stopServers = func() {
		stop()
		w.running.Wait()
	}
	started := make(chan error, len(w.servers))
	for _, n := range w.servers {
		server := agentproc.Server{
			Name: n.name, Files: w.filesOf(n), Expect: len(w.servers), Join: w.joinAddrs(),
			GossipKey: w.gossipKey, Management: w.management, DNS: w.management, RaftMultiplier: 3, // longer timeouts, since all servers share one machine
			More: fmt.Sprintf(settings, cmp.Or(w.datacenter, "dc1"), w.pidFile(n), n.dns, n.http, n.https, n.server, n.serf, n.grpcTLS,
				w.file(n.name+"-audit.json")),
		}
		if err := server.WriteConfig(); err != nil {
			return "", err
		}
	}
	for _, n := range w.servers {
		w.running.Go(func() { w.runServer(run, n, started) })
	}
	for range w.servers {
		select {
		case err := <-started:
			if err != nil {
				return "", err
			}
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	return "mutual TLS, encrypted gossip", nil
}

// runServer runs a server until ctx ends. It sends the result of the first start to started. If the server ends later,
// runServer restarts the server, for trials of a failover; with -once a later end is an error.
func (w *world) runServer(ctx context.Context, n *node, started chan<- error) {
	start := func() (*agentproc.Process, error) {
		return w.tools.startAgent(ctx, w.logOf(n), w.serverEnv(), "-config-file", w.filesOf(n).Config)
	}
	process, err := start()
	started <- err
	if err != nil {
		return
	}
	for {
		select {
		case <-ctx.Done():
			end(process)
			return
		case <-process.Done:
		}
		if w.opts.Once {
			w.fail(fmt.Errorf("%s exited: %v", n.name, process.Err))
			return
		}
		w.report.notice(fmt.Sprintf("%s exited: %v. Restarting it in %v.", n.name, process.Err, restartDelay))
		for process = nil; process == nil; {
			select {
			case <-time.After(restartDelay):
			case <-ctx.Done():
				return
			}
			if process, err = start(); err != nil && ctx.Err() == nil {
				w.report.notice(fmt.Sprintf("%s failed to start; see its log at %s: %v", n.name, w.logOf(n), err))
			}
		}
		w.report.notice(n.name + " is running again.")
	}
}

// pidFile returns the file with the process ID of a server.
func (w *world) pidFile(n *node) string { return w.file(n.name + ".pid") }

// choosePort returns the requested port, else the default port if it is free, else another port.
func choosePort(asked, usual, other int, anyFree bool) int {
	if asked != 0 {
		return asked
	}
	if anyFree {
		return other
	}
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(usual))
	tcp, err := net.Listen("tcp", address)
	if err != nil {
		return other
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", address) // for DNS
	if err != nil {
		return other
	}
	_ = udp.Close()
	return usual
}
