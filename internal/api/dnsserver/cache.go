package dnsserver

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Limits of the response cache. With its two generations it uses up to twice as much memory.
const (
	maxCacheBytes    = 8 << 20
	responseOverhead = 512 // overhead per cached response
	instanceOverhead = 256 // per instance in the lookup result
)

// headerBytes is the size of the DNS header.
const headerBytes = 12

// responseCache has packed responses. Each is valid as long as the lookup behind it has the same result.
type responseCache struct {
	mu               sync.Mutex
	recent, previous map[cacheKey]*cachedResponse
	size             int // of recent, in bytes
}

// cacheKey is a query with its client.
type cacheKey struct {
	token logging.Secret
	scope tenancy.Scope
	tcp   bool
	text  string // without the ID, in lower case

	locality catalog.Location // of the client
}

// cachedResponse is a packed response. If there are several addresses, text contains all of them in sequence, and each
// response has a random selection.
type cachedResponse struct {
	text       []byte
	lookup     lookupKey
	result     *lookupResult // result of lookup
	config     *Config
	cost       int
	recordSize int // size of an address record; 0 for responses sent unchanged
	all        int // number of addresses in text
	selected   int // number of addresses per response
}

// fromCache appends a cached response to buf. It returns nil if there is no valid one.
func (s *Server) fromCache(client Client, question []byte, tcp bool, buf []byte) []byte {
	began := time.Now()
	end := nameEnd(question)
	if end == 0 || len(question) > dns.MinMsgSize {
		return nil
	}
	var lower [dns.MinMsgSize]byte
	p := s.cache.get(client, tcp, appendLower(lower[:0], question, end))
	if p == nil || !s.isValid(p) {
		return nil
	}
	if s.Sample != nil {
		s.Sample(domainQuery, began)
	}
	if s.isStale(p.lookup) {
		s.countStale()
	}
	start := len(buf)
	buf = append(buf, p.text...)
	reply := buf[start:]
	copy(reply, question[:2])
	copy(reply[headerBytes:], question[headerBytes:end]) // with the case of the query
	if p.recordSize == 0 {
		return buf
	}
	binary.BigEndian.PutUint16(reply[6:], uint16(p.selected))
	first := end + 4
	list := reply[first : first+p.all*p.recordSize]
	for i := range p.selected {
		a, b := list[i*p.recordSize:][:p.recordSize], list[(i+rand.IntN(p.all-i))*p.recordSize:][:p.recordSize]
		for at := range a {
			a[at], b[at] = b[at], a[at]
		}
	}
	return append(buf[:start+first+p.selected*p.recordSize], reply[first+len(list):]...)
}

// isValid reports whether the lookup behind p still has the same result.
func (s *Server) isValid(p *cachedResponse) bool {
	if p.config != s.config.Load() {
		return false
	}
	if !s.inTables(p.lookup) {
		return s.latest(s.watched.get(p.lookup)) == p.result
	}
	for _, changed := range p.result.changed {
		select {
		case <-changed:
			return false
		default:
		}
	}
	return len(p.result.changed) > 0 && s.Tables.Answers(noWait, p.lookup.token)
}

// addToCache caches a response, if it depends on a single lookup.
func (s *Server) addToCache(question []byte, a *response, reply []byte) {
	end := nameEnd(question)
	if a.result == nil || a.sorted || a.NoCompression || a.msg.Rcode != dns.RcodeSuccess || end == 0 || len(question) > dns.MinMsgSize {
		return
	}
	if len(a.allAnswers) > a.maxSize()/minRecordSize || a.ARecordLimit > 0 && len(a.allAnswers) >= a.ARecordLimit {
		return // addresses may be missing
	}
	p := &cachedResponse{text: reply, lookup: a.key, result: a.result, config: a.Config, all: len(a.allAnswers), selected: len(a.msg.Answer)}
	for _, rr := range a.allAnswers {
		if rr.Header().Rrtype == dns.TypeCNAME {
			return // depends on another lookup
		}
	}
	if p.all > 1 {
		if p.recordSize = recordSize(a.allAnswers); p.recordSize == 0 {
			return // records of different sizes cannot be shuffled
		}
		whole := a.msg
		whole.Answer = a.allAnswers
		if p.text = pack(&whole); p.text == nil {
			return
		}
	}
	if !s.isValid(p) {
		return // changed in the meantime, or changes are not reported
	}
	p.text = slices.Clone(p.text) // releases the spare capacity reserved for uncompressed names
	p.cost = responseOverhead + len(question) + len(p.text) + instanceOverhead*len(a.result.instances)
	s.cache.put(cacheKey{a.client.Token, a.client.Scope, a.tcp, string(appendLower(nil, question, end)), a.client.Locality}, p)
}

// recordSize returns the size of each address record after the name, 0 if they differ.
func recordSize(list []dns.RR) int {
	for _, rr := range list {
		if rr.Header().Rrtype != list[0].Header().Rrtype {
			return 0
		}
	}
	switch list[0].(type) {
	case *dns.A:
		return 12 + 4
	case *dns.AAAA:
		return 12 + 16
	}
	return 0
}

func (r *responseCache) get(client Client, tcp bool, text []byte) *cachedResponse {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.recent[cacheKey{client.Token, client.Scope, tcp, string(text), client.Locality}]; p != nil {
		return p
	}
	p := r.previous[cacheKey{client.Token, client.Scope, tcp, string(text), client.Locality}]
	if p != nil {
		r.store(cacheKey{client.Token, client.Scope, tcp, string(text), client.Locality}, p)
	}
	return p
}

// clear empties the cache, so that names are regularly looked up again, which records the use of permissions.
func (r *responseCache) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recent, r.previous, r.size = nil, nil, 0
}

func (r *responseCache) put(q cacheKey, p *cachedResponse) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.store(q, p)
}

func (r *responseCache) store(q cacheKey, p *cachedResponse) {
	if r.recent == nil || r.size+p.cost > maxCacheBytes {
		r.recent, r.previous, r.size = map[cacheKey]*cachedResponse{}, r.recent, 0
	}
	if before := r.recent[q]; before != nil {
		r.size -= before.cost
	}
	r.recent[q] = p
	r.size += p.cost
}

// nameEnd returns the end of the name in a query, 0 if it is compressed.
func nameEnd(question []byte) int {
	for at := headerBytes; at < len(question) && question[at] < 64; at += 1 + int(question[at]) {
		if question[at] == 0 {
			return at + 1
		}
	}
	return 0
}

// appendLower appends a query without its ID to buf, with the name in lower case. Length bytes are never letters.
func appendLower(buf, question []byte, end int) []byte {
	buf = append(buf, question[2:]...)
	for i, c := range buf[headerBytes-2 : end-2] {
		if 'A' <= c && c <= 'Z' {
			buf[headerBytes-2+i] = c + 'a' - 'A'
		}
	}
	return buf
}
