package callmeter

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"golang.org/x/net/http2"
)

// clientOpening is what an HTTP/2 client has sent up to its first request.
type clientOpening struct {
	settings  []http2.SettingID // in the order of its first SETTINGS frame that has any
	block     []byte            // the encoded headers
	userAgent string
}

// retryLimit returns the size of a request's body from which the client can lose it to a GOAWAY. That is 0 for all but the four gRPC
// libraries of test/shop. Many others cancel their open calls, or leave it to the application to reconnect.
//
// Gateways pass on the User-Agent of their own clients. It therefore counts only together with a mark that the library leaves on the
// connection itself. A version without the mark loses the balancing, but no call.
func (o clientOpening) retryLimit() int {
	names := func(product string) bool { return strings.Contains(o.userAgent, product+"/") }
	switch {
	case names("grpc-go") && bytes.Contains(o.block[:min(len(o.block), grpcGoPrefixWithin)], grpcGoPrefix):
		return math.MaxInt
	case names("grpc-java-netty") && slices.Equal(o.settings, grpcJavaSettings):
		return math.MaxInt
	case (names("grpc-python") || names("grpc-python-asyncio")) && slices.Contains(o.settings, grpcCoreSetting):
		return math.MaxInt
	case names("grpc-node-js") && slices.Equal(o.settings, grpcNodeSettings):
		return 1 << 20 // it retries the requests that the frame has overtaken, and keeps no more of each
	}
	return 0
}

const (
	// grpcCoreSetting is the extension for binary metadata, which only gRPC's core in C announces.
	grpcCoreSetting http2.SettingID = 0xfe03
	// grpcGoPrefixWithin allows for a change of the header table's size before grpcGoPrefix.
	grpcGoPrefixWithin = 8
)

var (
	// grpcGoPrefix is POST, http and the name :path, as only Go's encoder writes them. net/http has another order. The settings of grpc-go
	// are no mark: it can have none, like Node's http2.
	grpcGoPrefix = []byte{0x83, 0x86, 0x45}

	grpcJavaSettings = []http2.SettingID{
		http2.SettingEnablePush, http2.SettingMaxConcurrentStreams, http2.SettingInitialWindowSize, http2.SettingMaxHeaderListSize,
	}
	grpcNodeSettings = []http2.SettingID{http2.SettingInitialWindowSize} // since 1.13
)

// settingIDs returns the first IDs in the payload of a SETTINGS frame.
func settingIDs(payload []byte) (ids []http2.SettingID) {
	const size, limit = 6, 16
	for ; len(payload) >= size && len(ids) < limit; payload = payload[size:] {
		ids = append(ids, http2.SettingID(binary.BigEndian.Uint16(payload)))
	}
	return ids
}
