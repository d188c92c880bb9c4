package ca

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/lib/errs"
)

// maxSANs limits the additional names, and the additional addresses, in an agent's certificate.
const maxSANs = 32

var (
	// pathSegment matches valid names in a SPIFFE ID, which no parser splits into several segments.
	pathSegment = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

	dnsName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^([A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?\.)*[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$`)
	})
)

func isSegment(part string) bool {
	return len(part) <= 253 && pathSegment.MatchString(part) && strings.Trim(part, ".") != ""
}

// Check returns errs.Invalid for names not allowed in a client agent's certificate. Names of servers in the cluster's
// DNS domain, and wildcards that include them, are reserved.
func (n AgentNames) Check(domain string) error {
	for i, part := range []string{n.ID.Node, n.ID.Datacenter} {
		if !isSegment(part) {
			return errs.Errorf(errs.Invalid, "Invalid %s for a certificate: %q: use at most 253 letters, digits, '.', '-' and '_'",
				[]string{"node name", "datacenter"}[i], part)
		}
	}
	if len(n.DNS) > maxSANs || len(n.IPs) > maxSANs {
		return errs.Errorf(errs.Invalid, "Too many names for a certificate: the limit is %d DNS names and %d IP addresses", maxSANs, maxSANs)
	}
	for _, name := range n.DNS {
		if len(name) > 253 || !dnsName().MatchString(name) {
			return errs.Errorf(errs.Invalid, "Invalid DNS name for a certificate: %q", name)
		}
		if serverName(name, domain) {
			return errs.Errorf(errs.Invalid, "DNS name %q is reserved for servers", name)
		}
	}
	for _, ip := range n.IPs {
		if ip.To16() == nil || ip.IsUnspecified() {
			return errs.Errorf(errs.Invalid, "Invalid IP address for a certificate: %q", ip)
		}
	}
	return nil
}

// serverName reports whether a name could belong to a server: server.<dc>.<domain>, <node>.server.<dc>.<domain> or,
// between clusters, a name in the trust domain, which ends in consul.
func serverName(name, domain string) bool {
	labels := strings.Split(strings.ToLower(name), ".")
	if !slices.Contains(labels, "server") {
		return false
	}
	lower := "." + strings.ToLower(name)
	return strings.HasSuffix(lower, "."+strings.ToLower(domain)) || strings.HasSuffix(lower, ".consul")
}
