package dnsserver

import (
	"github.com/miekg/dns"
)

const (
	maxUDP        = 4096 // bytes of a UDP response, whatever the client supports
	minRecordSize = 16   // bytes of an address record with a compressed name
)

// maxSize returns the maximum response size for the client.
func (a *response) maxSize() int {
	if a.tcp {
		return dns.MaxMsgSize
	}
	if edns := a.q.IsEdns0(); edns != nil {
		return min(max(dns.MinMsgSize, int(edns.UDPSize())), maxUDP)
	}
	return dns.MinMsgSize
}

// full reports whether there are more answers than fit, so that further ones have no effect.
func (a *response) full() bool { return len(a.msg.Answer) > a.maxSize()/minRecordSize }

// addEDNS adds the OPT record, with the client subnet option of the query. Its scope tells resolvers which clients may
// share the response: for prepared queries only the client's network, otherwise all.
func (a *response) addEDNS(queryOPT *dns.OPT) {
	own := &dns.OPT{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeOPT}}
	own.SetUDPSize(maxUDP)
	if queryOPT.Do() {
		own.SetDo()
	}
	for _, option := range queryOPT.Option {
		if subnet, ok := option.(*dns.EDNS0_SUBNET); ok {
			copied := *subnet
			copied.SourceScope = 0
			if a.perSubnet {
				copied.SourceScope = copied.SourceNetmask
			}
			own.Option = append(own.Option, &copied)
			break // only one is meaningful, but a query has room for hundreds
		}
	}
	a.msg.Extra = append(a.msg.Extra, own)
}

// limitSize removes answers until the response fits the client. edns is nil for clients without EDNS.
func (a *response) limitSize(edns *dns.OPT) {
	a.allAnswers = a.msg.Answer
	size, all := a.maxSize(), len(a.allAnswers)
	if !a.tcp && edns == nil && a.UDPAnswerLimit > 0 && a.UDPAnswerLimit < all && !a.indivisible() {
		a.keepAnswers(a.UDPAnswerLimit)
	}
	if edns != nil {
		a.addEDNS(edns)
	}
	if a.exceeds(size) {
		a.shrink(size)
	}
	if left := len(a.msg.Answer); left < all && (a.Truncate || left == 0 || a.indivisible()) {
		a.msg.Truncated = true
	}
}

// exceeds reports whether the response is larger than size. Compression is only computed if necessary.
func (a *response) exceeds(size int) bool {
	compress := a.msg.Compress
	a.msg.Compress = false
	plain := a.msg.Len()
	a.msg.Compress = compress
	return plain > size && a.msg.Len() > size
}

// indivisible reports whether a partial response is useless, as for other domains and CNAME chains. For services any
// selection of instances is useful.
func (a *response) indivisible() bool {
	return !a.msg.Authoritative || len(a.msg.Answer) > 0 && a.msg.Answer[0].Header().Rrtype == dns.TypeCNAME
}

// shrink removes as few records as necessary, starting with the additional ones.
func (a *response) shrink(size int) {
	if len(a.msg.Answer) > 0 {
		if a.msg.Ns = nil; a.msg.Len() <= size {
			return
		}
	}
	low, high := 0, len(a.msg.Answer)
	answers, extra := a.msg.Answer, a.msg.Extra
	for low < high { // binary search for the number of answers that fit
		middle := (low + high + 1) / 2
		a.msg.Answer, a.msg.Extra = answers, extra
		a.keepAnswers(middle)
		if a.msg.Len() <= size {
			low = middle
		} else {
			high = middle - 1
		}
	}
	a.msg.Answer, a.msg.Extra = answers, extra
	if a.keepAnswers(min(max(low, 1), len(answers))); a.msg.Len() > size {
		a.msg.Extra = onlyOPT(extra)
	}
	if a.msg.Len() > size {
		a.msg.Ns = nil
	}
	if a.msg.Len() > size {
		a.msg.Answer = nil
	}
}

// keepAnswers keeps the first n answers and their additional records.
func (a *response) keepAnswers(n int) {
	a.msg.Answer = a.msg.Answer[:n]
	hosts := map[string]bool{}
	for _, rr := range a.msg.Answer {
		hosts[rr.Header().Name] = true
		switch rr := rr.(type) {
		case *dns.SRV:
			hosts[rr.Target] = true
		case *dns.NS:
			hosts[rr.Ns] = true
		}
	}
	var extra []dns.RR
	for _, rr := range a.msg.Extra {
		if rr.Header().Rrtype == dns.TypeOPT || hosts[rr.Header().Name] {
			extra = append(extra, rr)
		}
	}
	a.msg.Extra = extra
}

// duplicateOPT reports whether a query has several OPT records, which RFC 6891 forbids.
func duplicateOPT(extra []dns.RR) bool { return len(extra) > 1 && len(onlyOPT(extra)) > 1 }

func onlyOPT(extra []dns.RR) (out []dns.RR) {
	for _, rr := range extra {
		if rr.Header().Rrtype == dns.TypeOPT {
			out = append(out, rr)
		}
	}
	return out
}
