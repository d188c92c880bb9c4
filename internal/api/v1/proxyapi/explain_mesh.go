package proxyapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// applyNormalization denies a request that the target's Envoy does not forward because of the mesh config entry.
func (x *explainer) applyNormalization(out *TargetExplanation) error {
	e, err := x.view.Entry(configentry.KindMesh, out.service.Scope, configentry.MeshName)
	if err != nil {
		return err
	}
	deny := func(status int, what, field, action string) {
		out.Allowed, out.Unknown, out.WouldDeny = false, false, false
		out.Reason = fmt.Sprintf("Envoy responds with %d to %s, because the mesh config entry has %s = %q", status, what, field, action)
		out.Change = fmt.Sprintf("send the request without %s, or change %s if no intention relies on it", what, field)
	}
	n, path := e.Mesh.Normalization(), strings.ToUpper(cmp.Or(x.path, x.Request.Path))
	status := map[string]int{"REJECT_REQUEST": 400, "UNESCAPE_AND_REDIRECT": 307}[n.PathWithEscapedSlashesAction]
	if name := x.headerWithUnderscore(); name != "" && n.HeadersWithUnderscoresAction == "REJECT_REQUEST" {
		deny(400, "the header "+name, "HeadersWithUnderscoresAction", n.HeadersWithUnderscoresAction)
	} else if status != 0 && (strings.Contains(path, "%2F") || strings.Contains(path, "%5C")) {
		deny(status, "%2F or %5C in the path", "PathWithEscapedSlashesAction", n.PathWithEscapedSlashesAction)
	}
	return nil
}

// headerWithUnderscore returns the name of such a header after the changes of the routes, or "".
func (x *explainer) headerWithUnderscore() string {
	names := slices.Sorted(maps.Keys(x.Request.Header))
	for _, m := range x.headers {
		if m == nil {
			continue
		}
		for _, removed := range m.Remove {
			names = slices.DeleteFunc(names, func(name string) bool { return strings.EqualFold(name, removed) })
		}
		names = slices.Concat(names, slices.Sorted(maps.Keys(m.Add)), slices.Sorted(maps.Keys(m.Set)))
	}
	if i := slices.IndexFunc(names, func(name string) bool { return strings.Contains(name, "_") }); i >= 0 {
		return names[i]
	}
	return ""
}
