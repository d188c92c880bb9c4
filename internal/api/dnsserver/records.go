package dnsserver

import (
	"cmp"
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func header(name string, t uint16, ttl time.Duration) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: t, Class: dns.ClassINET, Ttl: uint32(ttl / time.Second)}
}

// nodeHostname returns the DNS name of an instance's node, "" if it is not valid: the catalog accepts any name.
func (a *response) nodeHostname(i *instance, domain string) string {
	place := "." + cmp.Or(i.dc, a.Datacenter) + "."
	if i.peer != "" {
		place = "." + i.peer + ".peer."
		if i.partition != "" && i.partition != tenancy.DefaultName {
			place = "." + i.partition + ".ap" + place
		}
	} else if i.partition != "" && i.partition != tenancy.DefaultName {
		place = "." + i.partition + ".ap" + place[:len(place)-1] + ".dc."
	}
	return valid(strings.ReplaceAll(i.node, `\`, `\\`) + ".node" + place + domain)
}

// serviceName returns the DNS name of a service in this datacenter, "" if it is not valid.
func (a *response) serviceName(s configentry.Service) string {
	place := "." + a.Datacenter + "."
	if !s.IsDefault() {
		place = "." + s.Namespace + ".ns." + s.Partition + ".ap." + a.Datacenter + ".dc."
	}
	return valid(strings.NewReplacer(`\`, `\\`, ".", `\.`).Replace(s.Name) + ".service" + place + a.Domain)
}

// valid returns name, or "" if it is not a valid domain name: a single invalid record prevents the whole response.
func valid(name string) string {
	if _, ok := dns.IsDomainName(name); !ok {
		return ""
	}
	return name
}

// srvTarget returns the target name of an instance: the node's name, or a name with the address. It is "" for invalid
// addresses.
func (a *response) srvTarget(i *instance, domain string) string {
	at := cmp.Or(i.address, i.nodeAddress)
	ip, err := netip.ParseAddr(at)
	if err != nil { // the node's name would be a CNAME, which is not allowed as target
		return valid(dns.Fqdn(at))
	}
	if host := a.nodeHostname(i, domain); at == i.nodeAddress && host != "" {
		return host
	}
	dc := cmp.Or(i.dc, a.Datacenter)
	if i.peer != "" {
		dc = a.Datacenter // names in the peer's datacenter are not answered here
	}
	return hex.EncodeToString(ip.AsSlice()) + ".addr." + dc + "." + domain
}

// additionalAddress returns the address record for the additional section.
func (a *response) additionalAddress(name, at string, ttl time.Duration) []dns.RR {
	ip, err := netip.ParseAddr(at)
	if err != nil {
		return nil
	}
	return []dns.RR{record(name, ip, ttl)}
}

func record(name string, ip netip.Addr, ttl time.Duration) dns.RR {
	if ip = ip.Unmap(); ip.Is4() {
		return &dns.A{Hdr: header(name, dns.TypeA, ttl), A: ip.AsSlice()}
	}
	return &dns.AAAA{Hdr: header(name, dns.TypeAAAA, ttl), AAAA: ip.AsSlice()}
}

// addresses returns the records of the queried type for an address. A hostname is resolved through a CNAME.
func (a *response) addresses(name, at string, ttl time.Duration) []dns.RR {
	ip, err := netip.ParseAddr(at)
	if err != nil {
		return a.cname(name, dns.Fqdn(at), ttl)
	}
	rr := record(name, ip, ttl)
	if t := a.question().Qtype; t == dns.TypeA && rr.Header().Rrtype == dns.TypeAAAA || t == dns.TypeAAAA && rr.Header().Rrtype == dns.TypeA || t == dns.TypeCNAME {
		return nil
	}
	return []dns.RR{rr}
}

// addressesOfType returns the records for address, or for other if that has the queried type; other may be "".
func (a *response) addressesOfType(name, at, other string, ttl time.Duration) []dns.RR {
	out := a.addresses(name, at, ttl)
	if len(out) == 0 && other != "" {
		out = a.addresses(name, other, ttl)
	}
	return out
}

// cname returns a CNAME record and the records of its target.
func (a *response) cname(name, target string, ttl time.Duration) []dns.RR {
	if valid(target) == "" {
		return nil
	}
	out := []dns.RR{&dns.CNAME{Hdr: header(name, dns.TypeCNAME, ttl), Target: target}}
	if a.depth >= maxDepth || a.question().Qtype == dns.TypeCNAME {
		return out
	}
	q := a.q.Copy()
	q.Question[0].Name = target
	next := &response{Server: a.Server, Config: a.Config, ctx: a.ctx, client: a.client, q: q, tcp: true, depth: a.depth + 1}
	if labels, domain, ok := a.inDomain(strings.ToLower(target)); ok {
		next.answerDomain(labels, domain)
	} else if len(a.Recursors) > 0 {
		next.recurse()
	}
	a.incomplete = a.incomplete || next.incomplete
	return append(out, next.msg.Answer...)
}

// metaRecords returns the metadata of an instance's node as TXT records.
func metaRecords(name string, i *instance, ttl time.Duration) []dns.RR {
	keys := make([]string, 0, len(i.meta))
	for key := range i.meta {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	var out []dns.RR
	for _, key := range keys {
		text := i.meta[key]
		if !strings.HasPrefix(strings.ToLower(key), "rfc1035-") {
			text = escapeKey(key) + "=" + text
		}
		out = append(out, &dns.TXT{Hdr: header(name, dns.TypeTXT, ttl), Txt: splitText(text)})
	}
	return out
}

// escapeKey escapes the key of a TXT record as in RFC 1464.
func escapeKey(key string) string {
	return strings.NewReplacer("`", "``", "=", "`=").Replace(key)
}

// splitText splits a text into TXT strings of up to 255 bytes, escaped for the library.
func splitText(text string) (out []string) {
	for {
		n := min(len(text), 255)
		out = append(out, strings.ReplaceAll(text[:n], `\`, `\\`))
		if text = text[n:]; text == "" {
			return out
		}
	}
}
