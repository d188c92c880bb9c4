//go:build linux && (ci || release)

package calls

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// exception is a difference from a direct call that only Envoy could remove. It applies if either proxy is Envoy.
type exception struct {
	heading  string // in docs/mesh/envoy.md
	protocol string
	allows   func(p plan, got, want result) bool
}

var exceptions = []exception{
	{"**Resets with `tcp`.**", "tcp", func(p plan, got, want result) bool {
		// Data just before a reset may be lost, but never the reset.
		lost := got.runs == 1 && got.request == want.request && got.response.end == reset
		return (p.Early == thenReset || p.Abort == resetAfterWrite) && lost
	}},
	{"**Aborted responses**", "http", func(_ plan, got, want result) bool {
		return got == withoutResets(want)
	}},
	{"**Aborted responses**", "http", func(p plan, got, want result) bool {
		if got.runs != 1 || got.request != want.request {
			return false
		}
		looksComplete := p.Framing == untilClose && got.response.end == complete
		switch p.Abort {
		case resetBeforeResponse, closeBeforeResponse:
			return got.status == http.StatusServiceUnavailable
		case resetInResponse:
			return looksComplete && got.response.bytes == p.Download
		case resetAfterWrite:
			return looksComplete || got.status == http.StatusServiceUnavailable || withoutResets(got).response.end == closed
		}
		return false
	}},
	{"**Early responses", "http", func(p plan, got, _ result) bool {
		return p.Early != "" && p.Upload > envoyBuffer && got.runs == 1 && !hangs(got)
	}},
	{"**Early responses", "http", func(p plan, got, _ result) bool {
		return p.Early == thenReset && got.runs == 1 && got.status == http.StatusServiceUnavailable
	}},
	{"**Many new connections.**", "tcp", timesOutInBurst},
	{"**Many new connections.**", "http", timesOutInBurst},
	{"**Slow streams", "grpc", func(p plan, got, want result) bool {
		// Only what Envoy still buffers when the stopping server closes its connection is lost, and the call fails.
		nearEnd := want.response.bytes-got.response.bytes < 4*mib
		return p.SlowReader && p.Held != "" && nearEnd && strings.Contains(string(got.response.end), "RST_STREAM")
	}},
	{"| half-close |", "http", func(p plan, got, _ result) bool { return p.HalfClose && !hangs(got) }},
}

// envoyConnectTime counts from the start of a burst: with http, the timeouts of other connections can use up the attempts of a call.
const envoyConnectTime = 5 * time.Second

func timesOutInBurst(_ plan, got, _ result) bool {
	return got.runs == 0 && got.envoyGaveUp && !hangs(got)
}

func withoutResets(r result) result {
	for _, end := range []*ending{&r.request.end, &r.response.end, &r.connection} {
		if *end == reset {
			*end = closed
		}
	}
	return r
}

func hangs(r result) bool {
	return r.sent == hung || r.request.end == hung || r.response.end == hung || r.connection == hung
}

// findException returns the heading under which a difference is documented, or "".
func findException(r route, p plan, got, want result) string {
	if !r.from.envoy && !r.to.envoy {
		return ""
	}
	for _, e := range exceptions {
		if e.protocol == r.protocol && e.allows(p, got, want) {
			return e.heading
		}
	}
	return ""
}

func TestExceptions_AreDocumented(t *testing.T) {
	tier.In(t, "ci:calls")
	page, err := os.ReadFile("../../docs/mesh/envoy.md")
	harness.Must(t, err)
	for _, e := range exceptions {
		if !strings.Contains(string(page), e.heading) {
			t.Errorf("docs/mesh/envoy.md lacks %q", e.heading)
		}
	}
}
