package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/shellquote"
)

// peerDatacenter is the datacenter of the second cluster, and its name as a peer.
const peerDatacenter = "dc2"

// peerCluster is a second cluster with the service stock. The service cart of the first cluster calls it through the mesh
// gateway of the second.
type peerCluster struct {
	*world
	programs []*agentproc.Process // applications, proxies and the gateway, of both clusters
	upstream string               // address at which cart calls stock
}

// runPeer starts a second cluster, peers it with the first, and checks calls from one to the other. Both clusters use the
// default partition.
func (w *world) runPeer(ctx context.Context) error {
	if !w.opts.Peer {
		return nil
	}
	w.peer = &peerCluster{world: &world{
		opts: Options{Servers: 1, Once: w.opts.Once}, dir: w.file(peerDatacenter), datacenter: peerDatacenter,
		report: w.report, tools: w.tools, aws: w.aws, fail: w.fail,
	}}
	w.report.section("A second cluster, " + peerDatacenter + ", as a peer")
	err := w.report.do(ctx,
		step{"start one server in " + peerDatacenter, w.peer.start},
		step{"consul peering establish", w.establishPeering},
		step{"start stock and a gateway in " + peerDatacenter, w.peer.startStock},
		step{"consul services export", w.exportStock},
		step{"start cart in dc1, a caller of stock", w.startCart},
		step{"an intention allows cart from dc1", w.peer.setCartIntention(api.IntentionActionAllow)},
	)
	if err != nil || w.opts.NoTour {
		return err
	}
	return w.report.do(ctx,
		step{"the intention is changed to deny", w.peer.setCartIntention(api.IntentionActionDeny)},
		step{"allow again", w.peer.setCartIntention(api.IntentionActionAllow)},
	)
}

// start starts the server of the second cluster.
func (p *peerCluster) start(ctx context.Context) (string, error) {
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return "", err
	}
	if err := p.planServers(); err != nil {
		return "", err
	}
	if _, err := p.makeSecrets(ctx); err != nil {
		return "", err
	}
	if _, err := p.startServers(ctx); err != nil {
		return "", err
	}
	return "has its own CA and tokens", p.writeEnv("env", append(p.operator(), "CONSUL_PARTITION=default"))
}

// establishPeering peers both clusters, and waits until the stream between them works.
func (w *world) establishPeering(ctx context.Context) (string, error) {
	token, err := w.tools.consul(ctx, w.peer.operator(), "peering", "generate-token", "-name", "dc1")
	if err == nil {
		_, err = w.tools.consul(ctx, w.operator(), "peering", "establish", "-name", peerDatacenter, "-peering-token", strings.TrimSpace(token))
	}
	if err != nil {
		return "", err
	}
	client, err := w.consulAPI()
	if err != nil {
		return "", err
	}
	err = until(ctx, func(ctx context.Context) error {
		found, _, err := client.Peerings().Read(ctx, peerDatacenter, &api.QueryOptions{Partition: "default"})
		if err == nil && (found == nil || found.State != api.PeeringStateActive) {
			err = fmt.Errorf("the peering is not active: %+v", found)
		}
		return err
	})
	return string(api.PeeringStateActive), err
}

// startStock starts stock with its proxy, and the mesh gateway.
func (p *peerCluster) startStock(ctx context.Context) (string, error) {
	ports, err := freeport.Take(3)
	if err != nil {
		return "", err
	}
	type object = map[string]any
	application := loopback(ports[0])
	err = errors.Join(
		p.register(ctx, p.world, object{"name": "stock", "port": ports[0], "connect": object{"sidecar_service": object{"port": ports[1], "check": object{"alias_service": "stock"}}}}),
		p.register(ctx, p.world, object{"kind": "mesh-gateway", "name": "mesh-gateway", "address": "127.0.0.1", "port": ports[2]}),
	)
	if err == nil {
		err = errors.Join(
			p.run("stock", nil, "lictor", "demo-service", "-name", "stock", application),
			p.run("stock-proxy", p.operator(), "consul", "connect", "proxy", "-sidecar-for", "stock"),
			p.run("mesh-gateway", p.operator(), "consul", "connect", "proxy", "-proxy-id", "mesh-gateway"),
		)
	}
	return "both use the built-in proxy", err
}

// exportStock exports stock to the first cluster, and waits until it has arrived there.
func (w *world) exportStock(ctx context.Context) (string, error) {
	out, err := w.tools.runTimed(ctx, w.peer.operator(), "consul", "services", "export", "-name", "stock", "-consumer-peers", "dc1")
	if err != nil {
		return "", err
	}
	client, err := w.consulAPI()
	if err != nil {
		return "", err
	}
	err = until(ctx, func(ctx context.Context) error {
		found, _, err := client.Health().Service("stock", "", true, (&api.QueryOptions{Peer: peerDatacenter, Partition: "default"}).WithContext(ctx))
		if err == nil && len(found) != 1 {
			err = fmt.Errorf("dc1 has %d healthy instances of stock, expected 1", len(found))
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return within("dc1 imports stock", out.at, time.Now())
}

// startCart starts the proxy of cart, which has no application: the user calls its upstream.
func (w *world) startCart(ctx context.Context) (string, error) {
	ports, err := freeport.Take(3)
	if err != nil {
		return "", err
	}
	w.peer.upstream = loopback(ports[2])
	type object = map[string]any
	upstream := object{"destination_name": "stock", "destination_peer": peerDatacenter, "local_bind_port": ports[2]}
	err = w.peer.register(ctx, w, object{"name": "cart", "port": ports[0], "connect": object{"sidecar_service": object{
		"port": ports[1], "check": object{"alias_service": "cart"}, "proxy": object{"upstreams": []any{upstream}},
	}}})
	if err == nil {
		err = w.peer.run("cart-proxy", w.operator(), "consul", "connect", "proxy", "-sidecar-for", "cart")
	}
	return "at " + w.peer.upstream, err
}

// setCartIntention returns a step that writes the intention for calls from cart, and waits for its effect.
func (p *peerCluster) setCartIntention(action api.IntentionAction) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		type object = map[string]any
		file, err := p.writeJSON("intention", object{"Kind": api.ServiceIntentions, "Name": "stock", "Sources": []any{object{"Name": "cart", "Peer": "dc1", "Action": action}}})
		if err != nil {
			return "", err
		}
		out, err := p.tools.runTimed(ctx, p.operator(), "consul", "config", "write", file)
		if err != nil {
			return "", err
		}
		denied := action == api.IntentionActionDeny
		at, err := callUntil(ctx, newCaller(false), "http://"+p.upstream, denied)
		if err != nil {
			return "", err
		}
		if denied {
			return within("calls fail", out.at, at)
		}
		return within("stock responds", out.at, at)
	}
}

// register registers a service with the first server of a cluster.
func (p *peerCluster) register(ctx context.Context, at *world, service map[string]any) error {
	file, err := p.writeJSON(service["name"].(string), map[string]any{"service": service})
	if err == nil {
		_, err = p.tools.consul(ctx, at.operator(), "services", "register", file)
	}
	return err
}

// writeJSON writes a file for a command and returns its path.
func (p *peerCluster) writeJSON(name string, value any) (string, error) {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return "", err
	}
	path := p.file(name + ".json")
	return path, os.WriteFile(path, text, 0o600)
}

// run starts a program that runs until close. Its output is in a log file.
func (p *peerCluster) run(name string, env []string, program string, args ...string) error {
	log, err := os.OpenFile(p.file(name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	cmd := exec.Command(filepath.Join(p.tools.bin, program), args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // as in startAgent
	process := &agentproc.Process{Cmd: cmd, Copy: log, Keep: 15}
	if err := process.Start(); err != nil {
		return errors.Join(err, log.Close())
	}
	p.programs = append(p.programs, process)
	return nil
}

// close ends all programs, and the server.
func (p *peerCluster) close() {
	for _, process := range p.programs {
		end(process)
	}
	if p.stopServers != nil {
		p.stopServers()
	}
}

// instructions returns what to try with the second cluster.
func (p *peerCluster) instructions() string {
	return fmt.Sprintf(peerInstructions, p.upstream, shellquote.Command(".", p.file("env")))
}

const peerInstructions = `
cart in dc1 calls stock in dc2, through the mesh gateway there:
  curl http://%s
Run commands as the operator of dc2:
  (%s && consul peering list && consul config read -kind service-intentions -name stock)
`
