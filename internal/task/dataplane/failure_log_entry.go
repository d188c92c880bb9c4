package dataplane

import (
	"bytes"
	"iter"
	"net/http"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
)

// Numbers of fields in Envoy's StreamAccessLogsMessage and the messages within it. Its generated types would cost every task memory.
const (
	batchHTTPLogs = 2
	logsEntry     = 1

	entryCommon   = 1
	entryRequest  = 3
	entryResponse = 4

	commonTLS          = 4
	commonFlags        = 16
	commonCustomTags   = 22
	tlsPeerCertificate = 5
	certificateAltName = 1
	altNameURI         = 1

	flagUpstreamReset           = 5
	flagUpstreamClosed          = 7
	flagDownstreamProtocolError = 19
	flagUpstreamProtocolError   = 24

	requestPath      = 5
	requestHeaders   = 13
	responseCode     = 1
	responseHeaders  = 4
	responseTrailers = 5

	wrapperValue = 1
	mapValue     = 2
)

// loggedRequest is an entry of the failure log. Its slices point into the entry.
type loggedRequest struct {
	peer           []byte // the URI in the caller's certificate
	method, target []byte
	status         requeststats.Status
}

// readLogEntry reads an HTTPAccessLogEntry. Each of its maps of headers has at most one key: ":method" or "grpc-status". Its only
// custom tag is the request's content type.
func readLogEntry(entry wireMessage) loggedRequest {
	common := entry.get(entryCommon)
	request := entry.get(entryRequest)
	target := request.get(requestPath)
	return loggedRequest{
		peer:   common.get(commonTLS).get(tlsPeerCertificate).get(certificateAltName).get(altNameURI),
		method: request.get(requestHeaders).get(mapValue),
		target: target[:min(len(target), requeststats.MaxTarget)],
		status: loggedStatus(entry.get(entryResponse), common),
	}
}

func loggedStatus(response, common wireMessage) requeststats.Status {
	for _, field := range []protowire.Number{responseTrailers, responseHeaders} {
		if text := response.get(field).get(mapValue); len(text) > 0 {
			status, err := strconv.Atoi(string(text))
			if err != nil {
				status = int(codes.Unknown)
			}
			return requeststats.GRPC(status)
		}
	}

	status := response.get(responseCode).number(wrapperValue)
	flags := common.get(commonFlags)
	endedByApplication := flags.number(flagUpstreamReset)+flags.number(flagUpstreamClosed) > 0
	switch {
	case status == 0 && flags.number(flagDownstreamProtocolError) > 0:
		return requeststats.NoResponse
	case status == 0:
		return requeststats.Abandoned
	case status < http.StatusBadRequest && flags.number(flagUpstreamProtocolError) > 0:
		return requeststats.Truncated
	case status == http.StatusOK && endedByApplication && isGRPC(common):
		return requeststats.NoResponse
	case status < http.StatusBadRequest && endedByApplication:
		return requeststats.Truncated
	}
	return requeststats.HTTP(int(status))
}

// isGRPC reports whether an entry with the status 200 and a reset is of gRPC.
func isGRPC(common wireMessage) bool {
	contentType := common.get(commonCustomTags).get(mapValue)
	return bytes.HasPrefix(contentType, []byte("application/grpc"))
}

// callerCache has callers by the URI in their certificates, since parsing one would allocate more than the rest of an entry.
type callerCache map[string]requeststats.Caller

const maxCachedCallers = 64

// get returns the zero Caller for a URI that names no service.
func (c callerCache) get(uri []byte) requeststats.Caller {
	caller, found := c[string(uri)]
	if found {
		return caller
	}
	if service := callstats.CallerOf(string(uri)); service != callstats.Unidentified {
		caller.Service = service
	}
	if len(c) >= maxCachedCallers {
		clear(c)
	}
	c[string(uri)] = caller
	return caller
}

// wireMessage is an encoded message of protobuf, or the value of a field. It ends at its first invalid field.
type wireMessage []byte

// all returns the values of a field.
func (m wireMessage) all(field protowire.Number) iter.Seq[wireMessage] {
	return func(yield func(wireMessage) bool) {
		for rest := m; len(rest) > 0; {
			number, kind, size := protowire.ConsumeField(rest)
			if size < 0 {
				return
			}
			value := rest[protowire.SizeTag(number):size]
			rest = rest[size:]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			if number == field && !yield(value) {
				return
			}
		}
	}
}

// get returns the first value of a field, or nil.
func (m wireMessage) get(field protowire.Number) wireMessage {
	for value := range m.all(field) {
		return value
	}
	return nil
}

// number returns the value of an integer or a boolean, or 0.
func (m wireMessage) number(field protowire.Number) uint64 {
	n, _ := protowire.ConsumeVarint(m.get(field))
	return n
}
