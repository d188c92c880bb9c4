package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/cluster"
)

// Sizes of what one cluster exports to the other.
const (
	exportedServices  = 1000
	exportedInstances = 10 // of each service
	exportedChanges   = 50
	importTimeout     = 5 * time.Minute
)

// peers measures two clusters of one server each, of which one exports its services to the other.
type peers struct{ dir, consul string }

// peerServer is the server of one of them.
type peerServer struct {
	*process
	grpcTLS string // host:port
	client  *api.Client
}

func (p peers) measure(ctx context.Context, _ *process, r *report) error {
	from, stop, err := p.start("exporter")
	if err != nil {
		return err
	}
	defer stop()
	to, stop, err := p.start("importer")
	if err != nil {
		return err
	}
	defer stop()
	if err := each(ctx, from.addr, loaders, exportedServices*exportedInstances, func(c *conn, i int) error {
		return registerExported(c, i%exportedServices, i/exportedServices, 80)
	}); err != nil {
		return err
	}
	token, _, err := from.client.Peerings().GenerateToken(ctx, api.PeeringGenerateTokenRequest{PeerName: "importer", ServerExternalAddresses: []string{from.grpcTLS}}, nil)
	if err != nil {
		return err
	}
	if _, _, err := to.client.Peerings().Establish(ctx, api.PeeringEstablishRequest{PeerName: "exporter", PeeringToken: token.PeeringToken}, nil); err != nil {
		return err
	}
	servers := []*peerServer{from, to}
	before, err := usageOf(servers)
	if err != nil {
		return err
	}
	began := time.Now()
	if _, _, err := from.client.ConfigEntries().Set(&api.ExportedServicesConfigEntry{Name: "default", Services: []api.ExportedService{
		{Name: "*", Consumers: []api.ServiceConsumer{{Peer: "importer"}}},
	}}, nil); err != nil {
		return err
	}
	if err := to.awaitImported(ctx); err != nil {
		return err
	}
	took := time.Since(began)
	after, err := usageOf(servers)
	if err != nil {
		return err
	}
	r.row(fmt.Sprintf("a peer has %d services with %d instances", exportedServices, exportedServices*exportedInstances), "", "after %.1f s", took.Seconds())
	for i, name := range []string{"exporter", "importer"} {
		r.row("the "+name+": processor time; private memory before and after", "", "%.1f s; %d and %d MiB",
			(after[i].cpu - before[i].cpu).Seconds(), before[i].private>>20, after[i].private>>20)
	}
	return p.changes(ctx, from, to, r)
}

// usage has the resources of a server.
type usage struct {
	cpu     time.Duration
	private int
}

func usageOf(servers []*peerServer) ([]usage, error) {
	all := make([]usage, len(servers))
	for i, s := range servers {
		var err error
		if all[i].cpu, err = s.cpu(); err == nil {
			all[i].private, err = s.memory()
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// start starts a cluster.
func (p peers) start(name string) (*peerServer, func(), error) {
	c, err := cluster.New(cluster.Config{Dir: filepath.Join(p.dir, name), Binary: p.consul, Servers: 1, Peering: true})
	if err != nil {
		return nil, nil, err
	}
	since := c.Elections()
	if err = c.Start(); err == nil {
		_, err = c.AwaitLeader(since, nil)
	}
	if err != nil {
		c.Close()
		return nil, nil, err
	}
	a := c.Servers[0]
	out := &peerServer{process: &process{addr: a.HTTP, cmd: &exec.Cmd{}}, grpcTLS: a.GRPCTLS}
	if out.cmd.Process, err = os.FindProcess(a.PID()); err == nil {
		out.client, err = api.NewClient(&api.Config{Address: a.HTTP, Token: cluster.Management})
	}
	return out, c.Close, err
}

// registerExported registers an instance. Ten services share a node.
func registerExported(c *conn, service, instance, port int) error {
	_, err := c.do("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"node-%d-%d","Address":%q,"Service":{"Service":"exported-%d","Port":%d},"Check":{"CheckID":"exported-%[4]d","ServiceID":"exported-%[4]d","Name":"answers","Status":"passing"}}`,
		service/10, instance, addressOf(service/10*exportedInstances+instance), service, port))
	return err
}

// awaitImported waits until all instances have been imported.
func (s *peerServer) awaitImported(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for next := 0; next < exportedServices; {
		list, _, err := s.client.Health().Service(fmt.Sprint("exported-", next), "", true, (&api.QueryOptions{Peer: "exporter"}).WithContext(ctx))
		if err != nil {
			return err
		}
		if len(list) == exportedInstances {
			next++
			continue
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("exported-%d has %d instances: %w", next, len(list), ctx.Err())
		}
	}
	return nil
}

// changes measures the time from the change of an instance to the answer of a blocking query in the other cluster.
func (p peers) changes(ctx context.Context, from, to *peerServer, r *report) error {
	c, err := dial(from.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	var took []time.Duration
	for i := range exportedChanges {
		service, port := i*exportedServices/exportedChanges, 8000+i
		q := (&api.QueryOptions{Peer: "exporter", WaitTime: time.Minute}).WithContext(ctx)
		_, meta, err := to.client.Health().Service(fmt.Sprint("exported-", service), "", true, q)
		if err != nil {
			return err
		}
		began := time.Now()
		if err := registerExported(c, service, 0, port); err != nil {
			return err
		}
		for seen := false; !seen; {
			q.WaitIndex = meta.LastIndex
			var list []*api.ServiceEntry
			if list, meta, err = to.client.Health().Service(fmt.Sprint("exported-", service), "", true, q); err != nil {
				return err
			}
			for _, e := range list {
				seen = seen || e.Service.Port == port
			}
		}
		took = append(took, time.Since(began))
	}
	r.row("a changed instance wakes a blocking query of the peer", "", "after %.1f ms", milliseconds(median(took)))
	return nil
}
