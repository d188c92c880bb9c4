package dnsserver

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// response is a response under construction.
type response struct {
	*Server
	*Config
	ctx    context.Context
	client Client
	q      *dns.Msg
	tcp    bool
	msg    dns.Msg
	depth  int // number of CNAMEs followed

	key        lookupKey     // the lookup,
	result     *lookupResult // and its result; nil if the response depends on more than one lookup
	allAnswers []dns.RR      // all answers, before the size limit
	sorted     bool          // the order of the answers matters

	incomplete bool // ctx ended before the response was complete
	perSubnet  bool // clients in other networks may get another response
	stale      bool // a result is possibly outdated, see isStale
}

// expired reports whether ctx has ended, so that the response cannot wait for a lookup.
func (a *response) expired() bool {
	a.incomplete = a.incomplete || a.ctx.Err() != nil
	return a.incomplete
}

const maxDepth = 4

func (a *response) question() dns.Question { return a.q.Question[0] }

// wantsType reports whether the question asks for a record type.
func (a *response) wantsType(t uint16) bool {
	q := a.question().Qtype
	return q == t || q == dns.TypeANY
}

// answerDomain answers a question about a name of the cluster.
func (a *response) answerDomain(labels []string, domain string) {
	a.msg.Authoritative = true
	n, ok := parse(labels, a.client.Scope, a.PreferNamespace)
	n.suffix = domain
	if n.kind == virtual && n.peer == "" && n.dc != "" && n.dc != a.Datacenter {
		n.peer, n.dc = n.dc, "" // virtual addresses of other datacenters do not exist
	}
	if !ok || n.dc != "" && n.dc != a.Datacenter {
		code := dns.RcodeNameError
		if a.hasSubdomains(labels) {
			code = dns.RcodeSuccess // for resolvers with query name minimisation (RFC 9156), which stop at NXDOMAIN
		}
		a.negative(code, domain)
		return
	}
	switch n.kind {
	case apex:
		a.answerApex(domain)
	case address:
		a.add(a.addresses(a.question().Name, n.ip.String(), a.NodeTTL)...)
	default:
		a.answerInstances(n)
	}
	if len(a.msg.Answer) == 0 && a.msg.Rcode == dns.RcodeSuccess {
		a.negative(dns.RcodeSuccess, domain)
	}
}

func (a *response) add(records ...dns.RR) { a.msg.Answer = append(a.msg.Answer, records...) }

// negative sets the response for a missing name or record, with the SOA record for negative caching.
func (a *response) negative(code int, domain string) {
	a.msg.Rcode = code
	a.msg.Ns = append(a.msg.Ns, a.soa(domain))
}

func (a *response) soa(domain string) dns.RR {
	return &dns.SOA{
		Hdr: header(domain, dns.TypeSOA, time.Duration(a.SOA.MinTTL)*time.Second),
		Ns:  "ns." + domain, Mbox: "hostmaster." + domain, Serial: uint32(time.Now().Unix()),
		Refresh: uint32(a.SOA.Refresh), Retry: uint32(a.SOA.Retry), Expire: uint32(a.SOA.Expire), Minttl: uint32(a.SOA.MinTTL),
	}
}

// lookup is Server.lookup. It notes whether the result is stale.
func (a *response) lookup(ctx context.Context, w lookupKey) (*lookupResult, error) {
	out, err := a.Server.lookup(ctx, w)
	a.stale = a.stale || err == nil && a.isStale(w)
	return out, err
}

// answerApex answers a question about the domain itself, with the cluster's servers as name servers.
func (a *response) answerApex(domain string) {
	if a.wantsType(dns.TypeSOA) {
		a.add(a.soa(domain))
	}
	if !a.wantsType(dns.TypeNS) && !a.wantsType(dns.TypeSOA) {
		return
	}
	servers, err := a.lookup(a.ctx, lookupKey{kind: service, name: "consul", scope: tenancy.Default, token: a.client.Token})
	if err != nil {
		a.serverFailure(err)
		return
	}
	list := slices.Clone(servers.instances)
	shuffle(list)
	for _, i := range list[:min(len(list), 3)] {
		host := a.nodeHostname(&i, domain)
		if host == "" {
			continue
		}
		ns := &dns.NS{Hdr: header(domain, dns.TypeNS, a.NodeTTL), Ns: host}
		if a.wantsType(dns.TypeNS) {
			a.add(ns)
		} else {
			a.msg.Ns = append(a.msg.Ns, ns)
		}
		a.msg.Extra = append(a.msg.Extra, a.addresses(host, i.nodeAddress, a.NodeTTL)...)
	}
}

// serverFailure sets the response for a failed lookup.
func (a *response) serverFailure(err error) {
	if a.expired() {
		return
	}
	a.logLimit.Warn(a.Log, "DNS lookup failed", "name", a.question().Name, logging.Err, err)
	a.msg.Rcode = dns.RcodeServerFailure
}

// answerInstances answers a question about a node, a service or a prepared query.
func (a *response) answerInstances(n name) {
	w := lookupKey{kind: n.kind, name: n.label, scope: n.scope, dc: n.dc, peer: n.peer, token: a.client.Token}
	if n.group != "" {
		w.group = catalog.GroupQuery{Name: n.group, Tag: n.tag, Passing: a.OnlyPassing}
	}
	if w.dc == a.Datacenter {
		w.dc = ""
	}
	if n.kind == query {
		w.from, a.perSubnet = a.clientAddress(), true
	}
	all, err := a.lookup(a.ctx, w)
	if err != nil {
		a.serverFailure(err)
		return
	}
	if all.denied {
		a.logDenied(w, true)
		a.msg.Rcode = dns.RcodeRefused
		return
	}
	usable := a.usableInstances(all, n)
	if len(usable) == 0 {
		if n.kind == query {
			w.name = all.service
		}
		if len(all.instances) == 0 && w.name != "" {
			a.logDenied(w, all.hidden)
		}
		if !n.hasSubdomains(all) {
			a.negative(dns.RcodeNameError, n.suffix)
		}
		return
	}
	a.key, a.result = w, all
	a.denied.note(a.queryName(), "", time.Time{})
	serviceName := n.label
	if n.kind == query {
		serviceName = tenancy.Fold(all.service)
	}
	switch n.kind {
	case virtual:
		if at := usable[0].virtual; at != "" { // otherwise the service has no virtual IP
			a.add(a.addresses(a.question().Name, at, a.serviceTTL(serviceName, all))...)
		}
	case node:
		a.answerNode(usable[0])
	default:
		a.answerService(n, usable, a.serviceTTL(serviceName, all))
	}
}

// clientAddress returns the address from the EDNS client subnet option, else the address of the sender.
func (a *response) clientAddress() netip.Addr {
	if edns := a.q.IsEdns0(); edns != nil {
		for _, option := range edns.Option {
			if subnet, ok := option.(*dns.EDNS0_SUBNET); ok {
				if ip, ok := netip.AddrFromSlice(subnet.Address); ok && !ip.Unmap().IsUnspecified() {
					return ip.Unmap()
				}
			}
		}
	}
	return a.client.From
}

// usableInstances returns the healthy instances that match the name: the nearest first, others shuffled. The order of
// prepared queries stays.
func (a *response) usableInstances(all *lookupResult, n name) []*instance {
	out := make([]*instance, 0, len(all.instances))
	for at := range all.instances {
		i := &all.instances[at]
		switch {
		case n.kind == virtual:
			out = append(out, i)
		case i.status == api.HealthCritical || i.status == api.HealthMaint:
		case a.OnlyPassing && i.status != api.HealthPassing && n.kind != query:
		case n.tag != "" && !slices.ContainsFunc(i.tags, func(t string) bool { return strings.EqualFold(t, n.tag) }):
		case n.port != "":
			if at := slices.IndexFunc(i.ports, func(p catalog.ServicePort) bool { return strings.EqualFold(p.Name, n.port) }); at >= 0 {
				named := *i
				named.port = i.ports[at].Port
				out = append(out, &named)
			}
		default:
			out = append(out, i)
		}
	}
	if n.kind != query {
		shuffle(out)
		a.sortByLocality(out)
	}
	return out
}

// sortByLocality moves instances near the client to the front.
func (a *response) sortByLocality(list []*instance) {
	from := a.Locality
	if a.client.Locality != (catalog.Location{}) {
		from = a.client.Locality
	}
	distance := func(i *instance) int { return from.Distance(i.locality) }
	a.sorted = slices.ContainsFunc(list, func(i *instance) bool { return distance(i) != distance(list[0]) })
	slices.SortStableFunc(list, func(x, y *instance) int { return cmp.Compare(distance(x), distance(y)) })
}

func shuffle[T any](list []T) {
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}

// serviceTTL returns the TTL of responses for a service.
func (a *response) serviceTTL(service string, all *lookupResult) time.Duration {
	if all.ttl != "" {
		if ttl, err := time.ParseDuration(all.ttl); err == nil {
			return ttl
		}
	}
	if ttl, ok := a.ServiceTTL[service]; ok {
		return ttl
	}
	best, ttl := -1, time.Duration(0)
	for pattern, t := range a.ServiceTTL {
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok && len(prefix) > best && strings.HasPrefix(service, prefix) {
			best, ttl = len(prefix), t
		}
	}
	return ttl
}

func (a *response) answerNode(i *instance) {
	name := a.question().Name
	if a.wantsType(dns.TypeA) || a.wantsType(dns.TypeAAAA) || a.wantsType(dns.TypeCNAME) {
		a.add(a.addressesOfType(name, i.nodeAddress, i.otherAddress, a.NodeTTL)...)
	}
	switch {
	case a.wantsType(dns.TypeTXT):
		a.add(metaRecords(name, i, a.NodeTTL)...)
	case a.NodeMeta && len(a.msg.Answer) > 0:
		a.msg.Extra = append(a.msg.Extra, metaRecords(name, i, a.NodeTTL)...)
	}
}

// answerService adds the addresses or SRV records of a service's instances.
func (a *response) answerService(n name, list []*instance, ttl time.Duration) {
	name, seen := a.question().Name, map[string]bool{}
	if a.wantsType(dns.TypeA) || a.wantsType(dns.TypeAAAA) || a.wantsType(dns.TypeCNAME) {
		alias, numbers := "", false
		for _, i := range list {
			if a.full() {
				break
			}
			at := cmp.Or(i.address, i.nodeAddress)
			if seen[at] || a.ARecordLimit > 0 && len(a.msg.Answer) >= a.ARecordLimit {
				continue
			}
			seen[at] = true
			if _, err := netip.ParseAddr(at); err != nil {
				alias = at
				continue
			}
			numbers = true
			a.add(a.addressesOfType(name, at, i.otherAddress, ttl)...)
		}
		if alias != "" && !numbers { // a name with a CNAME must not have other records
			a.add(a.cname(name, dns.Fqdn(alias), ttl)...)
		}
	}
	if !a.wantsType(dns.TypeSRV) {
		return
	}
	for _, i := range list {
		if a.full() {
			break
		}
		target := a.srvTarget(i, n.suffix)
		if target == "" || i.port != int(uint16(i.port)) { // earlier releases accepted any port
			continue
		}
		key := fmt.Sprint(target, i.port)
		if seen[key] {
			continue
		}
		seen[key] = true
		a.add(&dns.SRV{Hdr: header(name, dns.TypeSRV, ttl), Priority: 1, Weight: uint16(i.weight), Port: uint16(i.port), Target: target})
		if at := cmp.Or(i.address, i.nodeAddress); target != dns.Fqdn(at) && !seen[target] {
			seen[target] = true
			a.msg.Extra = append(a.msg.Extra, a.additionalAddress(target, at, ttl)...)
		}
		if host := a.nodeHostname(i, n.suffix); a.NodeMeta && host != "" {
			a.msg.Extra = append(a.msg.Extra, metaRecords(host, i, ttl)...)
		}
	}
}

// answerPTR adds the names of the nodes with an address, or else of the services.
func (a *response) answerPTR(ip netip.Addr) {
	a.msg.Authoritative = true
	all, err := a.lookup(a.ctx, lookupKey{kind: reverse, name: ip.String(), scope: a.client.Scope, token: a.client.Token})
	if err != nil {
		a.serverFailure(err)
		return
	}
	for _, i := range all.instances {
		host := a.nodeHostname(&i, a.Domain)
		if i.service.Name != "" {
			host = a.serviceName(i.service)
		}
		if host != "" && a.wantsType(dns.TypePTR) {
			a.add(&dns.PTR{Hdr: header(a.question().Name, dns.TypePTR, a.NodeTTL), Ptr: host})
		}
	}
	if len(all.instances) > 0 {
		if len(a.msg.Answer) == 0 {
			a.negative(dns.RcodeSuccess, a.Domain)
		}
		return
	}
	if len(a.Recursors) > 0 {
		a.recurse()
		return
	}
	a.negative(dns.RcodeNameError, a.Domain)
}
