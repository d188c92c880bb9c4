package gossip

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

// withMessages sends received messages to a channel.
func withMessages(into chan<- string) func(*Config) {
	return func(c *Config) { c.ReceiveEvent = func(text []byte, at uint64) { into <- string(text) } }
}

func TestBroadcast_AllMembers(t *testing.T) {
	t.Parallel()
	a, b := make(chan string, 10), make(chan string, 10)
	one, two := start(t, "one", asServer, withMessages(a)), start(t, "two", withMessages(b))
	two.join(one)
	most := strings.Repeat("x", MaxBroadcast)
	for _, text := range []string{"hello", most} {
		if err := two.Broadcast([]byte(text)); err != nil {
			t.Fatal(err)
		}
		for name, ch := range map[string]chan string{"one": a, "two": b} {
			if got := <-ch; got != text {
				t.Errorf("%s received %d bytes, want %d", name, len(got), len(text))
			}
		}
	}
	if err := one.Broadcast([]byte(most + "x")); err == nil {
		t.Error("more than fits in a packet is sent")
	}
	testkit.Eventually(t, "nothing is left", func() bool { return len(a) == 0 && len(b) == 0 })
}

func TestBroadcast_MaximumSize(t *testing.T) {
	t.Parallel()
	key, b := newKey(), make(chan string, 10)
	one, two := start(t, "one", asServer, withKey(key)), start(t, "two", withMessages(b), withKey(key))
	two.join(one)
	most := strings.Repeat("x", MaxBroadcast)
	if err := one.Broadcast([]byte(most)); err != nil {
		t.Fatal(err)
	}
	if got := <-b; got != most {
		t.Errorf("%d bytes", len(got))
	}
}
