// Package dnsserver answers DNS queries for names of the cluster: nodes, services and prepared queries. Recently used names
// are cached and updated after each change.
//
// Goroutines: one per query that waits for a lookup, and one per cached name; all end with Run.
package dnsserver

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Config configures the responses. Domains have no trailing dot.
type Config struct {
	Domain, AltDomain string // "" disables AltDomain
	Datacenter        string
	Home              tenancy.Scope    // default partition and namespace
	Locality          catalog.Location // of this agent; instances near it come first

	AllowStale      bool          // allow cached responses and stale reads
	MaxStale        time.Duration // maximum age while servers are unavailable
	OnlyPassing     bool          // leave out instances with warnings too
	PreferNamespace bool          // a single label after a service is a namespace
	NodeTTL         time.Duration
	ServiceTTL      map[string]time.Duration // by name, prefix* or *
	ARecordLimit    int                      // maximum number of addresses; 0 means all
	UDPAnswerLimit  int                      // maximum number of answers over UDP without EDNS
	Truncate        bool                     // set the truncated flag if answers are left out
	NoCompression   bool
	NodeMeta        bool // add the metadata of nodes
	SOA             SOA

	Recursors       []string      // host:port of DNS servers for other domains
	RandomRecursors bool          // use recursors in random order
	RecursorTimeout time.Duration // per recursor
}

// SOA has the values of the SOA record, in seconds.
type SOA struct{ Refresh, Retry, Expire, MinTTL int }

// Server answers DNS queries. Client, Token and Log are required. Create it with New.
type Server struct {
	Config Config                // initial configuration; see Configure
	Client *api.Client           // for requests to the catalog, with the token of the query
	Tables Tables                // local catalog of a server; nil uses Client. Set before the first query
	Token  func() logging.Secret // the default token
	Sample func(name string, since time.Time)
	Count  func(name string)
	Log    *slog.Logger
	// Resolve returns the permissions of a token, to find the missing permission for a name. Set before the first
	// query.
	Resolve func(context.Context, logging.Secret) (acl.Caller, error)

	config    atomic.Pointer[Config]
	lookupCtx context.Context // context of all lookups
	cancel    context.CancelFunc
	watched   watchedNames
	cache     responseCache
	lookups   chan struct{} // holds an element per active lookup
	logLimit  logging.Throttle
	denied    deniedNames
}

// maxLookups limits concurrent lookups.
const maxLookups = 256

// New completes s and returns it.
func New(s *Server) *Server {
	s.lookupCtx, s.cancel = context.WithCancel(context.Background())
	s.lookups = make(chan struct{}, maxLookups)
	s.Configure(s.Config)
	return s
}

// Configure replaces the configuration at any time. Each response uses a single configuration.
func (s *Server) Configure(cfg Config) {
	cfg.Domain, cfg.AltDomain = fqdn(cfg.Domain), fqdn(cfg.AltDomain)
	s.config.Store(&cfg)
}

// fqdn returns a domain in lower case with a trailing dot.
func fqdn(domain string) string {
	if domain = strings.Trim(strings.ToLower(domain), "."); domain == "" {
		return ""
	}
	return domain + "."
}

// Run removes unused names from the cache until ctx is done. Lookups fail afterwards.
func (s *Server) Run(ctx context.Context) error {
	look := time.NewTicker(idleTime)
	defer look.Stop()
	for {
		select {
		case <-look.C:
			s.removeIdle()
			s.cache.clear()
		case <-ctx.Done():
			s.cancel()
			s.watched.work.Wait()
			return nil
		}
	}
}

// Query answers a query in wire format, received over gRPC. Invalid queries get a response too.
func (s *Server) Query(ctx context.Context, client Client, query []byte, tcp bool) ([]byte, error) {
	if reply := s.fromCache(client, query, tcp, nil); reply != nil {
		return reply, nil
	}
	var q dns.Msg
	if err := q.Unpack(query); err != nil {
		return formatError(query), nil
	}
	reply := s.resolve(ctx, client, query, &q, tcp)
	if reply == nil {
		return nil, ctx.Err()
	}
	return reply, nil
}

// resolve answers a query, decoded in q, and caches the response. It returns nil if ctx ended.
func (s *Server) resolve(ctx context.Context, client Client, query []byte, q *dns.Msg, tcp bool) []byte {
	a := &response{Server: s, Config: s.config.Load(), ctx: ctx, client: client, q: q, tcp: tcp}
	if a.build(); a.incomplete {
		return nil
	}
	reply := pack(&a.msg)
	s.addToCache(query, a, reply)
	return reply
}

// formatError returns the response to an invalid query.
func formatError(query []byte) []byte {
	reply := dns.Msg{MsgHdr: dns.MsgHdr{Response: true, Rcode: dns.RcodeFormatError}}
	if len(query) >= 2 {
		reply.Id = uint16(query[0])<<8 | uint16(query[1])
	}
	return pack(&reply)
}

// Answer answers a query, limited to the size supported by the client. It returns nil if it would have to wait for a
// request, and ctx has ended.
func (s *Server) Answer(ctx context.Context, client Client, q *dns.Msg, tcp bool) *dns.Msg {
	a := &response{Server: s, Config: s.config.Load(), ctx: ctx, client: client, q: q, tcp: tcp}
	if a.build(); a.incomplete {
		return nil
	}
	return &a.msg
}

// domainQuery is the metric for queries in the cluster's domain.
const domainQuery = "dns.domain_query"

// build builds the response.
func (a *response) build() {
	began, s, q := time.Now(), a.Server, a.q
	a.msg.SetReply(q)
	a.msg.RecursionAvailable = len(a.Recursors) > 0
	a.msg.Compress = !a.NoCompression
	metric := domainQuery
	switch edns := q.IsEdns0(); {
	case q.Opcode != dns.OpcodeQuery:
		a.msg.Rcode = dns.RcodeNotImplemented
		return
	case len(q.Question) != 1:
		a.msg.Rcode = dns.RcodeFormatError
		return
	case duplicateOPT(q.Extra):
		a.addEDNS(edns)
		a.msg.Rcode = dns.RcodeFormatError
		return
	case edns != nil && edns.Version() != 0:
		a.addEDNS(edns)
		a.msg.Rcode = dns.RcodeBadVers
		return
	case edns != nil:
		defer a.limitSize(edns)
	default:
		defer a.limitSize(nil)
	}
	query := q.Question[0]
	lower := strings.ToLower(query.Name)
	transfer := query.Qtype == dns.TypeAXFR || query.Qtype == dns.TypeIXFR
	if transfer || query.Qclass != dns.ClassINET && query.Qclass != dns.ClassANY {
		a.msg.Rcode = dns.RcodeRefused
		return
	}
	if ip, ok := parseReverse(lower); ok {
		metric = "dns.ptr_query"
		a.answerPTR(ip)
	} else if labels, domain, ok := a.inDomain(lower); ok {
		a.answerDomain(labels, domain)
	} else {
		a.recurse()
	}
	if s.Sample != nil && !a.incomplete {
		s.Sample(metric, began)
	}
	if a.stale && !a.incomplete {
		s.countStale()
	}
}

// inDomain returns the labels of a name before the cluster's domain.
func (c *Config) inDomain(name string) (labels []string, domain string, ok bool) {
	for _, domain := range []string{c.Domain, c.AltDomain} {
		if labels, ok := labelsBelow(name, domain); ok {
			return labels, domain, true
		}
	}
	return nil, "", false
}
