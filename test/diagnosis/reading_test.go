//go:build ci || release

package diagnosis

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

func TestReading_ChangesNothing(t *testing.T) {
	tier.In(t, "ci:long", "release:simulation")
	eachSeed(t, 5, func(t *testing.T, seed uint64) {
		unread := map[string]string{}
		simulate(t, seed, wholeSystem, func(w *world) {
			w.checkpoints(func(key, response string) { unread[key] = response })
			w.randomOutage()
		})
		simulate(t, seed, wholeSystem, func(w *world) {
			w.checkpoints(func(key, response string) {
				if want := unread[key]; response != want {
					w.violate(readingIsPure, "%s\nwith readers: %s\nwithout:      %s", key, difference(response, want), difference(want, response))
				}
			})
			w.keepReading(rand.New(rand.NewPCG(seed, 2)))
			w.randomOutage()
		})
	})
}

// checkpoints replaces the oracle with a reader of all routes, who comes every three minutes.
func (w *world) checkpoints(visit func(key, response string)) {
	w.oracle = nil
	w.every(3*time.Minute, func() {
		if w.leader == nil {
			return
		}
		suffix := " at " + clock(time.Now())
		var memory any
		routestest.Check(w.t, json.Unmarshal(w.leader.memory(), &memory))
		sortObjects(memory)
		visit("GET /internal/attention"+suffix, toJSON(memory))

		for _, path := range w.paths(anyService) {
			visit("GET "+path+suffix, string(w.admin().get(path)))
		}
	})
}

// sortObjects sorts all lists of objects in decoded JSON. The leader's memory has some in the random order of a map.
func sortObjects(value any) {
	switch value := value.(type) {
	case map[string]any:
		for _, field := range value {
			sortObjects(field)
		}
	case []any:
		for _, element := range value {
			if _, isObject := element.(map[string]any); !isObject {
				return
			}
			sortObjects(element)
		}
		slices.SortFunc(value, func(a, b any) int { return strings.Compare(toJSON(a), toJSON(b)) })
	}
}

// keepReading sends a request every few seconds, to any server and with either token.
func (w *world) keepReading(random *rand.Rand) {
	r := reader{pick(random, w.servers[:]), routestest.Management}
	mayRead := anyService
	if random.IntN(2) == 0 {
		r.token = w.restricted
		mayRead = isReadable
	}
	path := pick(random, []string{overviewPath, pick(random, w.paths(mayRead))})
	if path == overviewPath || path == alarmPath { // followers forward these
		r.server = w.leader
	}
	if r.server != nil {
		r.get(path)
	}
	w.after(time.Duration(1+random.IntN(8))*time.Second, func() { w.keepReading(random) })
}

// difference returns the part of a text around the first byte in which it differs from another.
func difference(text, other string) string {
	n := 0
	for n < min(len(text), len(other)) && text[n] == other[n] {
		n++
	}
	return text[max(0, n-300):min(len(text), n+300)]
}
