package callstats

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
)

// Code is the way in which a call has failed.
type Code int

// The codes up to grpcDataLoss are errors. Those up to grpcUnauthenticated are errors only if the called proxy has rejected the
// request. The rest are the application's client errors, redirects and successes, which are no errors.
const (
	CodeAbandoned    Code = iota // the caller gave up before the response began
	CodeNoResponse               // the connection or stream ended without a complete, valid response
	CodeNoConnection             // no instance accepted the connection
	CodeTruncated                // the end of an HTTP/1 response is missing
	codeInvalid                  // the caller's proxy cannot parse the request
	http500
	http501
	http502
	http503
	http504
	http5xx
	grpcUnknown
	grpcDeadlineExceeded
	grpcUnimplemented
	grpcInternal
	grpcUnavailable
	grpcDataLoss
	http401
	http403
	http429
	grpcPermissionDenied
	grpcUnauthenticated
	http404
	http4xx
	grpcNotFound
	grpcResourceExhausted
	grpcOther
	app400
	app401
	app403
	app429
	appPermissionDenied
	appUnauthenticated
	httpRedirect // 3xx apart from 304
	codeOK       // see Traffic.Confirmed
)

var codeNames = [...]string{
	"abandoned", "no response", "no connection", "truncated", "invalid request", "500", "501", "502", "503", "504", "other 5xx",
	"gRPC Unknown", "gRPC DeadlineExceeded", "gRPC Unimplemented", "gRPC Internal", "gRPC Unavailable", "gRPC DataLoss",
	"401", "403", "429", "gRPC PermissionDenied", "gRPC Unauthenticated",
	"404", "other 4xx", "gRPC NotFound", "gRPC ResourceExhausted", "other gRPC",
	"400", "401", "403", "429", "gRPC PermissionDenied", "gRPC Unauthenticated", "3xx", "ok",
}

// classOf has the codes that are a part of another one in JSON. 0.7.0 requires that: it subtracts them from that one.
var classOf = map[Code]Code{
	app400: http4xx, app401: http4xx, app403: http4xx, app429: http4xx, appPermissionDenied: grpcOther, appUnauthenticated: grpcOther,
}

// jsonNames is codeNames with names such as "other 4xx: 401" for the codes in classOf.
var jsonNames = func() [len(codeNames)]string {
	names := codeNames
	for code, class := range classOf {
		names[code] = codeNames[class] + ": " + codeNames[code]
	}
	return names
}()

var (
	httpCodes = map[int]Code{
		400: app400, 401: http401, 403: http403, 404: http404, 429: http429,
		500: http500, 501: http501, 502: http502, 503: http503, 504: http504,
	}
	// The errors are those that gRPC maps to HTTP 5xx.
	grpcCodes = map[int]Code{
		2: grpcUnknown, 4: grpcDeadlineExceeded, 12: grpcUnimplemented, 13: grpcInternal, 14: grpcUnavailable, 15: grpcDataLoss,
		7: grpcPermissionDenied, 16: grpcUnauthenticated, 5: grpcNotFound, 8: grpcResourceExhausted,
	}
	rejectionCodes = map[Code]Cause{
		http401: BadJWT, grpcUnauthenticated: BadJWT, http403: Denied, grpcPermissionDenied: Denied, http429: RateLimit,
	}
)

// Codes counts calls by Code. In JSON it is an object with the names of the codes.
type Codes [len(codeNames)]uint32

// CodeCount is an element of Codes.
type CodeCount struct {
	Name  string
	Count uint32
}

// Sorted returns the codes of the errors that occurred, the most frequent first.
func (c Codes) Sorted() []CodeCount { return sortCodes(c[:http404], codeNames[:http404]) }

// ClientErrors is Sorted for responses such as 404, which count as successes.
func (c Codes) ClientErrors() []CodeCount {
	return sortCodes(c[http404:httpRedirect], codeNames[http404:])
}

func sortCodes(counts []uint32, names []string) (all []CodeCount) {
	for code, n := range counts {
		if n > 0 {
			all = append(all, CodeCount{names[code], n})
		}
	}
	slices.SortStableFunc(all, func(a, b CodeCount) int { return cmp.Compare(b.Count, a.Count) })
	return all
}

// MarshalJSON implements json.Marshaler.
func (c Codes) MarshalJSON() ([]byte, error) {
	for code, class := range classOf {
		c[class] += c[code]
	}
	named := map[string]uint32{}
	for _, code := range sortCodes(c[:], jsonNames[:]) {
		named[code.Name] = code.Count
	}
	return json.Marshal(named)
}

// UnmarshalJSON implements json.Unmarshaler. It ignores the codes of later releases.
func (c *Codes) UnmarshalJSON(data []byte) error {
	var named map[string]uint32
	err := json.Unmarshal(data, &named)
	for code, name := range jsonNames {
		c[code] = named[name]
	}
	for code, class := range classOf {
		c[class] -= min(c[class], c[code])
	}
	return err
}

// GRPCErrors returns the number of server errors of gRPC.
func (c Codes) GRPCErrors() (sum uint64) {
	for _, n := range c[grpcUnknown : grpcDataLoss+1] {
		sum += uint64(n)
	}
	return sum
}

// NotFound returns the number of responses with the status 404.
func (c Codes) NotFound() uint64 { return uint64(c[http404]) }

// Redirects returns the number of responses with a status 3xx other than 304, unless they are declared.
func (t *Traffic) Redirects() uint64 { return uint64(t.Undeclared()[httpRedirect]) }

// Confirmed returns the number of successes that are known not to be redirects. Only the inbound traffic in a Status has it.
func (t *Traffic) Confirmed() uint64 { return uint64(t.Codes[codeOK]) }

// WithoutConfirmed returns the reports of agents without the code for Traffic.Confirmed, since programs that read the API take the codes
// for problems. It does not change the reports.
func WithoutConfirmed(reports []AgentCounts) []AgentCounts {
	reports = slices.Clone(reports)
	for n := range reports {
		reports[n].Proxies = slices.Clone(reports[n].Proxies)
		for i := range reports[n].Proxies {
			s := &reports[n].Proxies[i]
			s.Inbound.Codes[codeOK] = 0
			if s.LoadBalancer != nil {
				s.LoadBalancer = new(*s.LoadBalancer)
				s.LoadBalancer.Traffic.Codes[codeOK] = 0
			}
		}
	}
	return reports
}

// Abandoned returns the number of calls that their caller gave up, or that missed its deadline.
func (t *Traffic) Abandoned() uint64 {
	return uint64(t.Codes[CodeAbandoned]) + uint64(t.Codes[grpcDeadlineExceeded])
}

// OmitAbandoned removes the calls that Abandoned counts.
func (t *Traffic) OmitAbandoned() {
	t.Requests = less(t.Requests, t.Abandoned())
	t.Errors = less(t.Errors, t.Abandoned())
	t.Codes[CodeAbandoned] = 0
	t.Codes[grpcDeadlineExceeded] = 0
}

// AddCode records the result of n calls, which Requests or Connections count.
func (t *Traffic) AddCode(code Code, n uint64) {
	if t.Codes[code] += uint32(n); code <= grpcDataLoss {
		t.Errors += n
	}
}

// AddHTTPStatus is AddCode for any status of HTTP.
func (t *Traffic) AddHTTPStatus(status int, n uint64) {
	if code, known := httpCodes[status]; known {
		t.AddCode(code, n)
	} else if status >= 500 {
		t.AddCode(http5xx, n)
	} else if status >= 400 {
		t.AddCode(http4xx, n)
	} else if status >= 300 && status != http.StatusNotModified {
		t.AddCode(httpRedirect, n)
	}
}

// AddGRPCStatus is AddCode for any status of gRPC.
func (t *Traffic) AddGRPCStatus(status int, n uint64) {
	if code, known := grpcCodes[status]; known {
		t.AddCode(code, n)
	} else if status > 0 {
		t.AddCode(grpcOther, n)
	}
}

// ResolveRejections counts responses such as 403 as errors, up to the number of requests that the called proxies have rejected for
// that cause. The others are the application's own client errors.
func (t *Traffic) ResolveRejections(rejected map[Cause]uint64) {
	for code := grpcDataLoss + 1; code <= grpcUnauthenticated; code++ {
		n := uint64(t.Codes[code])
		if limit := rejected[rejectionCodes[code]]; n > 2*limit { // the periods of both counts differ
			n = limit
		}
		own := app401 + code - http401 // Both ranges have the same order.
		t.Codes[own] += t.Codes[code] - uint32(n)
		t.Codes[code] = uint32(n)
		if !t.Declared.Failed.Has(code) { // Those are in Errors already.
			t.Errors += n
		}
	}
}
