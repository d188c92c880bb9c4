package collect

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// dialTimeout limits the time for each port, because a security group may block some ports.
const dialTimeout = 3 * time.Second

// readNetwork reads the addresses that the running tasks connect to, and the security groups at both ends.
func (c *Collector) readNetwork(ctx context.Context) {
	n := &c.Facts.Network
	n.Targets = map[*facts.Deployment][]facts.Target{}
	var hosts map[string]facts.Read[[]string]
	var proxies map[configentry.Service]facts.Read[[]*api.CatalogService]
	for _, d := range c.Facts.ECS.Deployments {
		if d.Stopped() || d.Task.NetworkInterface() == "" {
			continue
		}
		var targets []facts.Target
		for _, p := range c.Facts.Ports(d) {
			addrs := onceFor(&hosts, p.Host, func() ([]string, error) { return c.serverAddresses(ctx, p.Host) }).Value()
			if len(addrs) == 0 {
				n.Unresolved = append(n.Unresolved, p.Host)
			}
			for _, addr := range addrs {
				targets = append(targets, facts.Target{What: "the servers' " + p.Protocol + " port", Addr: addr, Port: p.Number})
			}
		}
		if c.Facts.Servers.Up() {
			targets = slices.Concat(targets, c.agentTargets(ctx, d), c.upstreamTargets(ctx, d, &proxies))
		}
		n.Targets[d] = targets
	}
	n.Unresolved = inspect.Unique(n.Unresolved)
	if len(n.Targets) > 0 {
		n.EC2 = facts.Of(c.interfacesOf(ctx, n.Targets))
	}
}

// serverAddresses returns IPv4 addresses of the servers with a host name. ECS has those of managed servers, also outside their VPC.
func (c *Collector) serverAddresses(ctx context.Context, host string) (all []string, err error) {
	for _, server := range c.Facts.ECS.ManagedServers {
		if strings.EqualFold(server.Host, host) {
			all = append(all, server.Addr)
		}
	}
	if len(all) > 0 {
		return all, nil
	}

	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	for _, addr := range found {
		all = append(all, addr.Unmap().String())
	}
	return all, err
}

// agentTargets returns the ports of the servers that the client agent of a task connects to.
func (c *Collector) agentTargets(ctx context.Context, d *facts.Deployment) (all []facts.Target) {
	if d.Config.Dataplane {
		return nil
	}
	members, err := c.readMembers(ctx).Get()
	c.Facts.Network.Unread = cmp.Or(c.Facts.Network.Unread, err)
	for _, m := range members {
		if port, err := strconv.Atoi(m.Tags["port"]); err == nil && m.IsConsulServer() {
			all = append(all,
				facts.Target{What: "the gossip port of " + m.Name, Addr: m.Addr, Port: int(m.Port)},
				facts.Target{What: "the server port of " + m.Name, Addr: m.Addr, Port: port})
		}
	}
	return all
}

// upstreamTargets returns the proxies of a task's upstreams. known has those of other tasks.
func (c *Collector) upstreamTargets(
	ctx context.Context, d *facts.Deployment, known *map[configentry.Service]facts.Read[[]*api.CatalogService],
) (all []facts.Target) {
	called := c.unreachableFrom(ctx, d.Subject())
	partition, namespace := d.Config.Scope()
	for _, u := range d.Upstreams() {
		to := configentry.Service{Name: u.DestinationName}
		to.Partition = cmp.Or(u.DestinationPartition, partition)
		to.Namespace = cmp.Or(u.DestinationNamespace, namespace)
		called = append(called, to)
	}

	for _, to := range called {
		proxies, err := onceFor(known, to, func() ([]*api.CatalogService, error) {
			found, meta, err := c.Servers.Client.Catalog().Connect(to.Name, "", queryOptions(ctx, to.Partition, to.Namespace))
			return found, c.incomplete(meta, err)
		}).Get()
		c.Facts.Network.Unread = cmp.Or(c.Facts.Network.Unread, err)

		to.Scope, _ = tenancy.Parse(to.Partition, to.Namespace) // as findings have it; an invalid scope has no proxies
		for _, p := range proxies {
			for _, addr := range []string{p.ServiceAddress, p.Address} {
				if _, err := netip.ParseAddr(addr); err == nil {
					all = append(all, facts.Target{What: "the proxy of " + to.Name, Addr: addr, Port: p.ServicePort, Upstream: to})
					break
				}
			}
		}
	}
	return all
}

// unreachableFrom returns the services whose proxies a caller cannot reach, as the servers report. A task that calls them by name
// has no upstream for them.
func (c *Collector) unreachableFrom(ctx context.Context, caller configentry.Service) (all []configentry.Service) {
	n := &c.Facts.Network
	problems, err := onceFor(&n.Problems, caller.Partition, func() ([]finding.Finding, error) {
		query := queryOf(caller.Partition, "")
		query.Set("effects", "")
		return get[[]finding.Finding](ctx, c.Servers, "/v1/connect/problems", query)
	}).Get()
	n.Unread = cmp.Or(n.Unread, err)

	for _, f := range problems {
		if f.Code == finding.ProxyUnreachable && f.Source == caller && f.Peer == "" {
			all = append(all, f.Service())
		}
	}
	return all
}

// interfacesOf reads the network interfaces of tasks, and then those of their targets that are not among them.
func (c *Collector) interfacesOf(ctx context.Context, targets map[*facts.Deployment][]facts.Target) (n inspect.Network, err error) {
	var ids, addrs []string
	for d := range targets {
		ids = append(ids, d.Task.NetworkInterface())
	}
	if n, err = c.withInterfaces(ctx, n, "", "network-interface-id", ids); err != nil {
		return n, err
	}
	for d := range targets {
		from := n.Interface(d.Task.NetworkInterface())
		for _, t := range targets[d] {
			if from != nil && n.At(from.VPC, t.Addr) == nil {
				addrs = append(addrs, t.Addr)
			}
		}
	}
	return c.withInterfaces(ctx, n, "", "addresses.private-ip-address", addrs)
}

const maxFilterValues = 200 // in a request of the EC2 API

// withInterfaces returns a copy of n with the network interfaces that a filter finds by keys, and their security groups.
func (c *Collector) withInterfaces(ctx context.Context, n inspect.Network, region, filter string, keys []string) (inspect.Network, error) {
	n = n.Clone()
	ec2, err := c.AWS.service(ctx, "ec2", region)
	if err != nil {
		return n, err
	}
	var unknown []string
	for some := range slices.Chunk(distinct(keys), maxFilterValues) {
		form := url.Values{"Filter.1.Name": {filter}}
		for i, value := range some {
			form.Set("Filter.1.Value."+strconv.Itoa(i+1), value)
		}
		var page struct {
			Interfaces []inspect.NetworkInterface `xml:"networkInterfaceSet>item"`
		}
		if err := ec2.EC2(ctx, "DescribeNetworkInterfaces", form, &page); err != nil {
			return n, err
		}
		for _, i := range page.Interfaces {
			n.Add(i)
			for _, id := range i.Groups {
				if !n.HasGroup(id) && !slices.Contains(unknown, id) {
					unknown = append(unknown, id)
				}
			}
		}
	}
	for some := range slices.Chunk(unknown, maxFilterValues) {
		form := url.Values{}
		for i, id := range some {
			form.Set("GroupId."+strconv.Itoa(i+1), id)
		}
		var page struct {
			Groups []inspect.SecurityGroup `xml:"securityGroupInfo>item"`
		}
		if err := ec2.EC2(ctx, "DescribeSecurityGroups", form, &page); err != nil {
			return n, err
		}
		for _, g := range page.Groups {
			n.SetGroup(g)
		}
	}
	return n, nil
}

// distinct returns the sorted IDs without repeated and empty ones.
func distinct(ids []string) []string {
	return slices.DeleteFunc(inspect.Unique(ids), func(id string) bool { return id == "" })
}

// readSettings connects to the servers with the settings of each task, and reads its partition.
func (c *Collector) readSettings(ctx context.Context) {
	f := c.Facts
	for d := range c.deployments(ctx, facts.CheckSettings) {
		ports := f.Ports(d)
		if len(ports) == 0 {
			continue
		}
		if !f.Own.Tunneled { // behind a tunnel, whatever has the tasks' address on this machine's network is not their servers
			c.dialPorts(ctx, ports)
		}
		if partition, _ := d.Config.Scope(); partition != "" && partition != tenancy.DefaultName && f.Servers.Up() {
			onceFor(&f.Settings.Partitions, partition, func() (bool, error) {
				return exists(c.Servers.Client.Partitions().Read(ctx, partition, queryOptions(ctx, "", "")))
			})
		}
	}
}

// dialPorts connects to the port of the API, and if that works to the others.
func (c *Collector) dialPorts(ctx context.Context, ports []facts.Port) {
	f := c.Facts
	for _, p := range ports {
		if onceFor(&f.Settings.Dials, p, func() (facts.Peer, error) { return dial(ctx, p) }).Err() != nil {
			break
		}
	}
	https := ports[0]
	if f.Settings.Dials[https].Err() != nil || !f.Servers.Up() {
		return
	}
	once(&f.Servers.TrustDomain, func() (string, error) { return trustDomain(ctx, c.Servers.HTTP, c.Servers.URL) })
	onceFor(&f.Settings.TrustDomains, https, func() (string, error) {
		transport := &http.Transport{TLSClientConfig: tlsConfig(https), ForceAttemptHTTP2: true, DisableKeepAlives: true}
		u := &url.URL{Scheme: "http", Host: https.Address()}
		if https.Secure {
			u.Scheme = "https"
		}
		return trustDomain(ctx, &http.Client{Transport: transport, Timeout: dialTimeout}, u)
	})
}

func tlsConfig(p facts.Port) *tls.Config {
	config := &tls.Config{ServerName: cmp.Or(p.ServerName, p.Host), NextProtos: []string{"h2", "http/1.1"}}
	if p.CA != "" {
		text, _ := textfile.PEM([]byte(textfile.Trim(p.CA))) // after an error no server is trusted, as in the task
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(text)
	}
	return config
}

func dial(ctx context.Context, p facts.Port) (peer facts.Peer, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", p.Address())
	if err != nil {
		failed, ok := errors.AsType[*net.OpError](err)
		return facts.Peer{Private: ok && isPrivate(failed.Addr)}, err
	}
	defer conn.Close()
	if p.Secure {
		err = tls.Client(conn, tlsConfig(p)).HandshakeContext(ctx)
	}
	return facts.Peer{Private: isPrivate(conn.RemoteAddr())}, err
}

func trustDomain(ctx context.Context, client *http.Client, u *url.URL) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.JoinPath("/v1/connect/ca/roots").String(), nil)
	if err != nil {
		return "", err
	}
	res, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	var roots struct{ TrustDomain string }
	err = json.NewDecoder(http.MaxBytesReader(nil, res.Body, maxFile)).Decode(&roots)
	return roots.TrustDomain, err
}
