package xdsserver

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/xds"
)

// rejections has Envoy's errors about the configuration that it runs without. They outlast the retries of that configuration.
type rejections struct {
	byType map[xds.Type]*rejection
	custom string // about a custom configuration, while the builder leaves it out
}

type rejection struct {
	text     string
	versions map[string]string // of the resources in the rejected response, by name
	accepted string            // nonce of the last response of the type that Envoy has accepted since
}

// add records the rejection of a response, unless all its resources were sent again meanwhile.
func (r *rejections) add(d *delta, t xds.Type, nonce, text string) {
	versions := map[string]string{}
	for name, sent := range d.subscriptions[t].sent {
		if sent.nonce == nonce {
			versions[name] = sent.version
		}
	}
	if r.byType == nil {
		r.byType = map[xds.Type]*rejection{}
	}
	if len(versions) > 0 {
		r.byType[t] = &rejection{text: text, versions: versions}
	}
}

func (r *rejections) accept(t xds.Type, nonce string) {
	if open := r.byType[t]; open != nil && nonce != "" {
		open.accepted = nonce
	}
}

// current removes the rejections that have ended, and returns the text of the others.
func (r *rejections) current(d *delta) string {
	var texts []string
	if r.custom != "" {
		texts = append(texts, r.custom)
	}
	for t, open := range r.byType {
		if open.ended(d, t) {
			delete(r.byType, t)
		} else {
			texts = append(texts, open.text)
		}
	}
	slices.Sort(texts)
	return strings.Join(slices.Compact(texts), "; ")
}

// ended reports whether each rejected resource is gone, or was accepted in a later response. Nonces sort by their age.
func (r *rejection) ended(d *delta, t xds.Type) bool {
	s, changed := d.subscriptions[t], false
	for name, version := range r.versions {
		sent := s.sent[name]
		_, exists := d.resources[t][name]
		switch {
		case sent == nil || !exists:
			changed = true
		case sent.rejected || s.resend[name] || sent.nonce > r.accepted:
			return false
		case sent.version != version:
			changed = true
		}
	}
	return changed || t != xds.Filter && t != xds.Secret // Envoy skips these as unchanged, and acknowledges that
}
