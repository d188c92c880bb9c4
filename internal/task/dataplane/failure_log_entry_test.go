package dataplane

import (
	"testing"

	entries "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/lictor/lictor/internal/mesh/requeststats"
)

// encodeLogEntry encodes a request of web with Envoy's own types.
func encodeLogEntry(t testing.TB, response, flags, tags string) []byte {
	var entry entries.HTTPAccessLogEntry
	err := protojson.Unmarshal([]byte(`{
		"common_properties": {"sample_rate": 1, "response_flags": {`+flags+`}, "custom_tags": {`+tags+`}, "tls_properties": {
			"local_certificate_properties": {"subject_alt_name": [{"uri": "spiffe://td.consul/ns/default/dc/dc1/svc/api"}]},
			"peer_certificate_properties": {"subject_alt_name": [{"uri": "spiffe://td.consul/ns/default/dc/dc1/svc/web"}]}}},
		"request": {"path": "/files?a=b", "request_headers": {":method": "PROPFIND"}},
		"response": {`+response+`}}`), &entry)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := proto.Marshal(&entry)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

func TestReadLogEntry(t *testing.T) {
	const ok = `"response_code": 200`
	const reset, closed = `"upstream_remote_reset": true`, `"upstream_connection_termination": true`
	const plain, grpcCall = `"content-type": "none"`, `"content-type": "application/grpc+proto"`
	for _, c := range []struct{ response, flags, tags, want string }{
		{response: `"response_code": 503`, flags: `"upstream_remote_reset": true`, want: "503"},
		{response: ok + `, "response_headers": {"grpc-status": "7"}`, want: "gRPC PermissionDenied"},
		{response: ok + `, "response_trailers": {"grpc-status": "13"}`, want: "gRPC Internal"},
		{response: ok + `, "response_trailers": {"grpc-status": "bad"}`, want: "gRPC Unknown"},
		{response: ok, flags: `"downstream_remote_reset": true`, want: "200"},
		{response: ok, flags: closed, tags: grpcCall, want: "no response"},
		{response: ok, flags: `"upstream_protocol_error": true`, want: "truncated"},
		{response: ok, flags: reset, tags: plain, want: "truncated"},
		{response: `"response_code": 206`, flags: closed, tags: plain, want: "truncated"},
		{response: `"response_code": 404`, flags: closed, tags: plain, want: "404"},
		{response: ok, flags: reset, tags: grpcCall, want: "no response"},
		{flags: `"downstream_protocol_error": true`, want: "no response"},
		{want: "abandoned"},
	} {
		got := readLogEntry(encodeLogEntry(t, c.response, c.flags, c.tags))
		if got.status.String() != c.want {
			t.Errorf("the status of {%s} with the flags {%s} and the tags {%s} is %s, want %s", c.response, c.flags, c.tags, got.status, c.want)
		}
		caller := callerCache{}.get(got.peer).Service.Name
		if caller != "web" || string(got.method) != "PROPFIND" || string(got.target) != "/files?a=b" {
			t.Errorf("the request is %s %s from %q, want PROPFIND /files?a=b from web", got.method, got.target, caller)
		}
	}
}

// Garbage would make the sidecar grow while all calls fail.
func TestReadLogEntry_AllocatesNothing(t *testing.T) {
	entry := encodeLogEntry(t, `"response_code": 200, "response_trailers": {"grpc-status": "13"}`, "", "")
	callers := callerCache{}
	if got := testing.AllocsPerRun(1000, func() { callers.get(readLogEntry(entry).peer) }); got > 0 {
		t.Errorf("an entry takes %v allocations, want none", got)
	}
}

func FuzzReadLogEntry(f *testing.F) {
	entry := encodeLogEntry(f, `"response_code": 503`, "", "")
	f.Add(entry)
	f.Add(entry[:len(entry)/2])
	f.Fuzz(func(t *testing.T, entry []byte) {
		got := readLogEntry(entry)
		callerCache{}.get(got.peer)
		if len(got.target) > requeststats.MaxTarget {
			t.Errorf("the target has %d bytes, want at most %d", len(got.target), requeststats.MaxTarget)
		}
	})
}
