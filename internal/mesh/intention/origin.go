package intention

import (
	"net/url"
	"strings"
)

// Prefixes of an origin in the name of a source. No partition or namespace has a colon.
const (
	peerPrefix  = "peer:"
	groupPrefix = "sameness-group:"
)

// Origin is the peer or the sameness group of a source; the zero value is this cluster. The member of a group can have
// both.
type Origin struct{ Peer, Group string }

// Origin returns the origin of i's source.
func (i *Intention) Origin() Origin { return Origin{Peer: i.SourcePeer, Group: i.SourceSamenessGroup} }

// CutOrigin splits "peer:NAME/service" and "sameness-group:NAME/service". Other text has no origin.
func CutOrigin(text string) (o Origin, service string) {
	first, rest, _ := strings.Cut(text, "/")
	if name, err := url.PathUnescape(first); err == nil && rest != "" {
		if peer, ok := strings.CutPrefix(name, peerPrefix); ok && peer != "" {
			return Origin{Peer: strings.ToLower(peer)}, rest
		}
		if group, ok := strings.CutPrefix(name, groupPrefix); ok && group != "" {
			return Origin{Group: group}, rest
		}
	}
	return Origin{}, text
}

// Join is the reverse of CutOrigin. For the member of a group it names the group, which is what is stored.
func (o Origin) Join(service string) string {
	switch {
	case o.Group != "":
		return groupPrefix + url.PathEscape(o.Group) + "/" + service
	case o.Peer != "":
		return peerPrefix + url.PathEscape(o.Peer) + "/" + service
	}
	return service
}

// Label returns the name of a service with its origin, for people.
func (o Origin) Label(service string) string {
	if o.Peer != "" {
		service += " of peer " + o.Peer
	}
	if o.Group != "" {
		service += " in sameness group " + o.Group
	}
	return service
}
