package callstats

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// resultCodes has the codes of the requests without a status.
var resultCodes = map[requeststats.Status]Code{
	requeststats.Abandoned: CodeAbandoned, requeststats.NoResponse: CodeNoResponse, requeststats.NoConnection: CodeNoConnection,
}

// Recount replaces the requests and their results with exact counts. It keeps the errors that have no status of their own.
func (t *Traffic) Recount(counts requeststats.Counts) {
	before := t.Codes
	t.Requests, t.Errors, t.Codes = 0, 0, Codes{}
	for status, n := range counts {
		t.Requests += n
		code, isGRPC := status.Code()
		switch result, lacksStatus := resultCodes[status]; {
		case lacksStatus:
			t.AddCode(result, n)
		case isGRPC:
			t.AddGRPCStatus(code, n)
		default:
			t.AddHTTPStatus(code, n)
		}
	}

	invalid := min(before[codeInvalid], t.Codes[app400]) // their status is 400
	t.Codes[app400] -= invalid
	t.AddCode(codeInvalid, uint64(invalid))
	t.AddCode(CodeTruncated, uint64(before[CodeTruncated]))
	for _, code := range []Code{CodeNoConnection, CodeNoResponse} { // a connection can fail without a request
		t.AddCode(code, min(t.Connections, less(uint64(before[code]), uint64(t.Codes[code]))))
	}
}

// SetRequests replaces the report of a proxy of service that is registered with this agent.
func (b *History) SetRequests(service configentry.Service, r *requeststats.Report) {
	b.SetKnownRequests(requeststats.Known{Service: service, Report: *r})
}

// SetKnownRequests replaces the report of any proxy.
func (b *History) SetKnownRequests(k requeststats.Known) { b.requests.Set(b.now(), k) }

// Requests returns the latest report of each proxy. They are not in AgentCounts, which servers send each other for each read.
func (b *History) Requests() []requeststats.Known { return b.requests.All(b.now()) }

// DeletePaths deletes the failing requests of the services for which isOff is true.
func (b *History) DeletePaths(isOff func(configentry.Service) bool) {
	b.requests.DeleteFailures(b.now(), isOff)
}

// ForServer returns what the client agent of a node sends to a server.
func (b *History) ForServer(node string) AgentCounts {
	all := b.AgentCounts(node)
	all.Requests = slices.DeleteFunc(b.Requests(), func(k requeststats.Known) bool { return !k.MayRun() })
	return all
}
