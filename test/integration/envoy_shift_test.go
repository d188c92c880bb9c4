//go:build ci || release

package integration

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// load is a set of continuous callers with their responses.
type load struct {
	mu    sync.Mutex // guards heard
	heard map[string]int
	more  chan struct{} // has something after an answer
}

// load starts callers that call a URL until the end of the test, each over a separate connection.
func (m *meshAgent) load(callers int, url string) *load {
	ctx, cancel := context.WithCancel(m.ctx)
	l, done := &load{heard: map[string]int{}, more: make(chan struct{}, 1)}, sync.WaitGroup{}
	for range callers {
		done.Go(func() {
			c := &http.Client{Transport: &http.Transport{}, Timeout: soon}
			defer c.CloseIdleConnections()
			for ctx.Err() == nil {
				answer := responseOf(c, url)
				l.mu.Lock()
				l.heard[answer]++
				l.mu.Unlock()
				select {
				case l.more <- struct{}{}:
				default:
				}
			}
		})
	}
	m.Cleanup(func() { cancel(); done.Wait() })
	return l
}

// of returns how often an answer was heard.
func (l *load) of(answer string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.heard[answer]
}

// TestEnvoy_WeightedSubsets is blue/green under load: four steps, ten in a release run, no call lost, and each share within two
// percent. It is not parallel, since its callers take all cores.
func TestEnvoy_WeightedSubsets(t *testing.T) {
	tier.In(t, "ci:envoy", "release:seeds")
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": "http"}})
	for _, color := range []string{"blue", "green"} {
		m.sidecarOf(api.AgentServiceRegistration{ID: "api-" + color, Name: "api", Port: namedHTTPServer(t, color), Meta: map[string]string{"color": color}},
			freePort(t), api.AgentServiceConnectProxyConfig{})
	}
	m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "api", Subsets: map[string]api.ServiceResolverSubset{
		"blue": {Filter: "Service.Meta.color == blue"}, "green": {Filter: "Service.Meta.color == green"}}})
	port := freePort(t)
	m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: port})
	url := "http://" + onLoopback(port) + "/"
	shift := func(green int) (blues, greens string) {
		step := fmt.Sprintf("step-%d", green)
		mark := &api.HTTPHeaderModifiers{Set: map[string]string{"x-way": step}}
		m.write(&api.ServiceSplitterConfigEntry{Kind: api.ServiceSplitter, Name: "api", Splits: []api.ServiceSplit{
			{Weight: float32(100 - green), ServiceSubset: "blue", RequestHeaders: mark}, {Weight: float32(green), ServiceSubset: "green", RequestHeaders: mark}}})
		return "blue / " + step, "green / " + step
	}
	first, _ := shift(0)
	testkit.Eventually(t, "web calls api", func() bool { return responseOf(&http.Client{Timeout: soon}, url) == first })

	// Shares are measured over calls, not time. If a share is off by chance, more calls are made: with the maximum, the
	// standard deviation is a sixth of the tolerance.
	const enough, most, tolerance = 2500, 24000, 0.02
	calls := m.load(8, url)
	total, change := 0, 25
	if tier.Release.Enabled() {
		change = 10
	}
	for green := 0; green <= 100; green += change {
		blues, greens := shift(green)
		var n int
		var share float64
		for n < enough || n < most && math.Abs(share-float64(green)/100) > tolerance {
			select {
			case <-calls.more:
			case <-time.After(soon):
				t.Fatalf("no call is answered at %d %%", green)
			}
			b, g := calls.of(blues), calls.of(greens)
			if n = b + g; n > 0 {
				share = float64(g) / float64(n)
			}
		}
		total += n
		t.Logf("%3d %% green: %.1f %% of %d calls", green, 100*share, n)
		if math.Abs(share-float64(green)/100) > tolerance {
			t.Errorf("of %d calls %.1f %% came to green, want %d %%", n, 100*share, green)
		}
	}
	if lost := calls.of(""); lost > 0 {
		t.Errorf("SAFETY: %d calls got no answer beside %d that did", lost, total)
	}
}
