package dnsserver

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// kind is the type of a name.
type kind string

// The kinds with their labels. The domain itself has no kind.
const (
	apex    kind = ""
	node    kind = "node"
	service kind = "service"
	connect kind = "connect"
	ingress kind = "ingress"
	virtual kind = "virtual"
	query   kind = "query"
	address kind = "addr"

	reverse kind = "arpa" // reverse lookup of an address; not a label
)

// name is a parsed name of the domain, in lower case.
type name struct {
	kind   kind
	label  string // of the node, service or prepared query
	tag    string // of the instances; "" means any
	port   string // of a named port; "" means the default
	suffix string // the domain, as queried
	scope  tenancy.Scope
	dc     string // "" means this datacenter
	peer   string
	group  string     // sameness group
	ip     netip.Addr // for addr names
}

// parse parses the labels before the domain. With prefer, a single label after the kind is a namespace instead of a
// datacenter. It returns false for invalid names.
func parse(labels []string, home tenancy.Scope, prefer bool) (name, bool) {
	n := name{scope: home}
	if len(labels) == 0 {
		return n, true
	}
	at := len(labels) - 1
	for at >= 0 && !isKind(labels[at]) {
		at--
	}
	if at < 0 {
		return n.parseRFC2782(labels, prefer)
	}
	n.kind = kind(labels[at])
	own := make([]string, at)
	for i, label := range labels[:at] {
		own[i] = unescape(label)
	}
	if len(own) == 0 || !n.parseScope(labels[at+1:], prefer) {
		return n, false
	}
	switch n.kind {
	case address:
		return n, len(own) == 1 && n.parseAddress(own[0])
	case service:
		if len(own) == 2 && strings.HasPrefix(own[0], "_") && strings.HasPrefix(own[1], "_") {
			n.setServiceTag(own)
			return n, n.label != ""
		}
		if at := len(own) - 2; at > 0 && own[at] == "port" {
			n.port = own[at-1]
			own = append(own[:at-1], own[at+1])
		}
		n.label, n.tag = own[len(own)-1], strings.Join(own[:len(own)-1], ".")
	case query:
		name := strings.Join(own, ".")
		if long, ok := strings.CutSuffix(name, "._tcp"); ok {
			name = strings.TrimPrefix(long, "_")
		}
		n.label = name
	case node:
		n.label = strings.Join(own, ".")
	default:
		n.label = own[0]
		return n, len(own) == 1
	}
	return n, n.label != ""
}

// hasSubdomains reports whether longer names exist below n: _service._tag, _query._tcp, named ports, or tags with dots.
func (n *name) hasSubdomains(all *lookupResult) bool {
	if n.kind != service && n.kind != query {
		return false
	}
	if n.tag == "" {
		return strings.HasPrefix(n.label, "_")
	}
	return slices.ContainsFunc(all.instances, func(i instance) bool {
		return n.tag == "port" && len(i.ports) > 0 || slices.ContainsFunc(i.tags, func(t string) bool { return strings.HasSuffix(strings.ToLower(t), "."+n.tag) })
	})
}

func isKind(label string) bool {
	switch kind(label) {
	case node, service, connect, ingress, virtual, query, address:
		return true
	}
	return false
}

// parseRFC2782 parses _service._tag without the label service.
func (n name) parseRFC2782(labels []string, prefer bool) (name, bool) {
	if len(labels) < 2 || !strings.HasPrefix(labels[0], "_") || !strings.HasPrefix(labels[1], "_") {
		return n, false
	}
	n.kind = service
	n.setServiceTag([]string{unescape(labels[0]), unescape(labels[1])})
	return n, n.label != "" && n.parseScope(labels[2:], prefer)
}

// setServiceTag sets the service and tag from _service._tag; the protocol _tcp means any tag.
func (n *name) setServiceTag(own []string) {
	n.label, n.tag = own[0][1:], own[1][1:]
	if n.tag == "tcp" {
		n.tag = ""
	}
}

// parseScope parses the part after the kind: pairs of a value and ns, ap, dc, peer or sg in any order, or plain labels,
// where the last is the datacenter.
func (n *name) parseScope(labels []string, prefer bool) bool {
	for len(labels) >= 2 {
		value := labels[0]
		switch labels[1] {
		case "ns":
			n.scope.Namespace = value
		case "ap":
			n.scope.Partition = value
		case "dc":
			n.dc = value
		case "peer":
			n.peer = value
		case "sg":
			if n.kind != service && n.kind != connect {
				return false
			}
			n.group = value
		case "port":
			if n.kind != service {
				return false
			}
			n.port = value
		default:
			if len(labels) != 2 {
				return false
			}
			n.scope.Namespace, n.dc = value, labels[1]
		}
		labels = labels[2:]
	}
	if len(labels) == 1 {
		if prefer && n.kind != node {
			n.scope.Namespace = labels[0]
		} else {
			n.dc = labels[0]
		}
	}
	return (n.peer == "" || n.group == "") && n.scope.Namespace != tenancy.Wildcard && n.scope.Partition != tenancy.Wildcard && !n.scope.IsImported()
}

// unescape decodes a label: \. is a dot inside the label, and \195 a byte.
func unescape(label string) string {
	if !strings.Contains(label, `\`) {
		return label
	}
	out := make([]byte, 0, len(label))
	for i := 0; i < len(label); i++ {
		c := label[i]
		if c == '\\' && i+1 < len(label) {
			i++
			c = label[i]
			if b, err := strconv.ParseUint(label[i:min(i+3, len(label))], 10, 8); err == nil {
				c, i = byte(b), i+2
			}
		}
		out = append(out, c)
	}
	return string(out)
}

// parseAddress parses the hexadecimal address in a label.
func (n *name) parseAddress(label string) bool {
	raw, err := hex.DecodeString(label)
	if err != nil {
		return false
	}
	ip, ok := netip.AddrFromSlice(raw)
	n.ip = ip
	return ok
}

// labelsBelow returns the labels of a name before a domain, and false for names outside the domain.
func labelsBelow(name, domain string) ([]string, bool) {
	if domain == "" {
		return nil, false
	}
	if name == domain {
		return nil, true
	}
	rest, ok := strings.CutSuffix(name, "."+domain)
	if !ok || (len(rest)-len(strings.TrimRight(rest, `\`)))%2 == 1 { // an escaped dot inside a label
		return nil, false
	}
	return dns.SplitDomainName(rest + "."), true
}

// hasSubdomains reports whether names of this datacenter exist below the labels: for a datacenter, partition or
// namespace, or for a kind.
func (c *Config) hasSubdomains(labels []string) bool {
	if strings.HasPrefix(labels[0], "_") { // the second label of an RFC 2782 name
		labels = labels[1:]
	}
	if len(labels) > 0 && (isKind(labels[0]) || slices.Contains([]string{"ns", "ap", "dc", "peer", "sg", "port"}, labels[0])) {
		labels = labels[1:]
	}
	n := name{kind: service}
	return n.parseScope(labels, c.PreferNamespace) && (n.dc == "" || n.dc == c.Datacenter)
}

// parseReverse returns the address for a name in in-addr.arpa or ip6.arpa.
func parseReverse(name string) (netip.Addr, bool) {
	if rest, ok := strings.CutSuffix(name, ".in-addr.arpa."); ok {
		parts := strings.Split(rest, ".")
		for i, j := 0, len(parts)-1; i < j; i, j = i+1, j-1 {
			parts[i], parts[j] = parts[j], parts[i]
		}
		ip, err := netip.ParseAddr(strings.Join(parts, "."))
		return ip, err == nil && ip.Is4()
	}
	rest, ok := strings.CutSuffix(name, ".ip6.arpa.")
	if !ok || len(rest) != 63 {
		return netip.Addr{}, false
	}
	digits := make([]byte, 0, 32)
	for i := len(rest) - 1; i >= 0; i -= 2 {
		if i > 0 && rest[i-1] != '.' {
			return netip.Addr{}, false
		}
		digits = append(digits, rest[i])
	}
	raw, err := hex.DecodeString(string(digits))
	if err != nil {
		return netip.Addr{}, false
	}
	ip, ok := netip.AddrFromSlice(raw)
	return ip, ok
}
