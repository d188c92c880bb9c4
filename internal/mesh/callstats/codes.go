package callstats

import (
	"cmp"
	"encoding/json"
	"slices"
)

// Code is the way in which a call has failed.
type Code int

// The codes up to grpcDataLoss are errors. Those after it are errors only if the called proxy has rejected the request.
const (
	CodeAbandoned    Code = iota // the caller gave up before the response began
	CodeNoResponse               // the connection or stream ended without a complete, valid response
	CodeNoConnection             // no instance accepted the connection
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
)

var codeNames = [...]string{
	"abandoned", "no response", "no connection", "500", "501", "502", "503", "504", "other 5xx",
	"gRPC Unknown", "gRPC DeadlineExceeded", "gRPC Unimplemented", "gRPC Internal", "gRPC Unavailable", "gRPC DataLoss",
	"401", "403", "429", "gRPC PermissionDenied", "gRPC Unauthenticated",
}

var (
	httpCodes = map[int]Code{401: http401, 403: http403, 429: http429, 500: http500, 501: http501, 502: http502, 503: http503, 504: http504}
	// The errors are those that gRPC maps to HTTP 5xx.
	grpcCodes = map[int]Code{
		2: grpcUnknown, 4: grpcDeadlineExceeded, 12: grpcUnimplemented, 13: grpcInternal, 14: grpcUnavailable, 15: grpcDataLoss,
		7: grpcPermissionDenied, 16: grpcUnauthenticated,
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

// Sorted returns the codes that occurred, the most frequent first.
func (c Codes) Sorted() (all []CodeCount) {
	for code, n := range c {
		if n > 0 {
			all = append(all, CodeCount{codeNames[code], n})
		}
	}
	slices.SortStableFunc(all, func(a, b CodeCount) int { return cmp.Compare(b.Count, a.Count) })
	return all
}

// MarshalJSON implements json.Marshaler.
func (c Codes) MarshalJSON() ([]byte, error) {
	named := map[string]uint32{}
	for _, code := range c.Sorted() {
		named[code.Name] = code.Count
	}
	return json.Marshal(named)
}

// UnmarshalJSON implements json.Unmarshaler. It ignores the codes of later releases.
func (c *Codes) UnmarshalJSON(data []byte) error {
	var named map[string]uint32
	err := json.Unmarshal(data, &named)
	for code, name := range codeNames {
		c[code] = named[name]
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

// late returns the number of calls that missed their caller's deadline.
func (t *Traffic) late() uint64 {
	return uint64(t.Codes[CodeAbandoned]) + uint64(t.Codes[grpcDeadlineExceeded])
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
	}
}

// AddGRPCStatus is AddCode for any status of gRPC.
func (t *Traffic) AddGRPCStatus(status int, n uint64) {
	if code, known := grpcCodes[status]; known {
		t.AddCode(code, n)
	}
}

// ResolveRejections counts responses such as 403 as errors, up to the number of requests that the called proxies have rejected for
// that cause. The others are the application's own, and are removed from Codes.
func (t *Traffic) ResolveRejections(rejected map[Cause]uint64) {
	for code := grpcDataLoss + 1; int(code) < len(t.Codes); code++ {
		n := uint64(t.Codes[code])
		if limit := rejected[rejectionCodes[code]]; n > 2*limit { // the periods of both counts differ
			n = limit
		}
		t.Codes[code], t.Errors = uint32(n), t.Errors+n
	}
}
