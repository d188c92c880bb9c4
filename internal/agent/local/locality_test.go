package local

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestLocality_OfNodeAndServices(t *testing.T) {
	zone := func(name string) *catalog.Locality { return &catalog.Locality{Region: "eu", Zone: name} }
	w := newWorld(t, func(c *Config) {
		node := c.Node
		c.Locality = zone("a")
		c.Node = func() catalog.Node {
			n := node()
			n.Locality = c.Locality
			return n
		}
	})
	w.add(`{"Name":"web","Connect":{"SidecarService":{}}}`, "")
	w.add(`{"Name":"api","Locality":{"Region":"eu","Zone":"c"},"Connect":{"SidecarService":{}}}`, "")
	check := func(when, agent string) {
		t.Helper()
		must(t, w.sync(t.Context(), true))
		if n := w.catalog.node; n.Locality == nil || *n.Locality != *zone(agent) {
			t.Errorf("%s: the node has %v", when, n.Locality)
		}
		for id, want := range map[string]string{"web": agent, "web-sidecar-proxy": agent, "api": "c", "api-sidecar-proxy": "c"} {
			if got := w.catalog.services[key{tenancy.DefaultName, id}].Locality; got == nil || *got != *zone(want) {
				t.Errorf("%s: %s has %v, want zone %s", when, id, got, want)
			}
		}
		w.catalog.list()
		must(t, w.sync(t.Context(), true))
		if again := w.catalog.list(); len(again) > 0 {
			t.Errorf("%s: written again: %s", when, strings.Join(again, "; "))
		}
	}
	check("after the registration", "a")
	w.cfg.Locality = zone("b")
	node := w.cfg.Node()
	w.cfg.Node = func() catalog.Node {
		node.Locality = w.cfg.Locality
		return node
	}
	w.open()
	check("after a restart in another zone", "b")
}
