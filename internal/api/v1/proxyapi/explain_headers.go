package proxyapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/intention"
)

// changedHeader returns a header that d depends on and that a route changes, or "". Its value may be known only to the proxy.
func (x *explainer) changedHeader(d intention.RequestDecision) string {
	var changed []string
	for _, m := range x.headers {
		if m != nil {
			changed = slices.Concat(changed, m.Remove, slices.Collect(maps.Keys(m.Add)), slices.Collect(maps.Keys(m.Set)))
		}
	}
	for i, p := range d.By.Permissions {
		if p.HTTP == nil || d.Permission >= 0 && i > d.Permission {
			continue
		}
		for _, h := range p.HTTP.Header {
			if slices.ContainsFunc(changed, func(name string) bool { return strings.EqualFold(name, h.Name) }) {
				return h.Name
			}
		}
	}
	return ""
}
