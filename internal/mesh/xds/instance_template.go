package xds

import (
	"crypto/sha256"

	"google.golang.org/protobuf/proto"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// instanceTemplate is the public listener of the instances of a service, which differ only in its name and address.
type instanceTemplate struct {
	config envoyconfig.Settings
	rest   []byte // the encoded listener without both
}

// newInstanceTemplate returns nil if more depends on the address, or if the settings are invalid.
func (b *Part) newInstanceTemplate(input *proxycfg.Snapshot) *instanceTemplate {
	if b.Config.PublicListener != "" || b.Config.MutualTLSMode == "permissive" || b.Version.Before(optionalRegexEngine) {
		return nil
	}
	own := b.NewPart()
	own.Snapshot = input
	l, err := own.publicListener()
	if err != nil || len(own.errs) > 0 || l.ValidateAll() != nil {
		return nil
	}
	l.Name, l.Address = "", nil
	rest, err := proto.MarshalOptions{Deterministic: true}.Marshal(l)
	if err != nil {
		return nil
	}
	return &instanceTemplate{b.Config, rest}
}

// fillTemplate is buildInstance with a template. It reports whether all is valid.
func (m *Builder) fillTemplate(t *instanceTemplate, s *proxycfg.Snapshot, from instanceInputs) bool {
	l := emptyPublicListener(&t.config, &s.Proxy)
	body, err := Pack(l)
	if err != nil {
		return false
	}
	body.Value = append(body.Value, t.rest...) // in the order of the fields, as if encoded at once
	public, err := newResource(l.Name, body)
	if err != nil {
		return false
	}
	leaf := m.shareLeaf(&s.Leaf)
	if leaf.err != nil {
		return false
	}
	out := Resources{Secret: leaf.out[Secret]}
	out.put(Listener, public)
	parts := map[string]*cachedPart{SecretLeaf: {resourcePart: leaf}}
	m.instance = &instanceResources{inputs: from, out: out, merged: Resources{}, parts: parts}
	m.previous, m.current, m.local, m.exposed, m.upstreams = nil, nil, nil, nil, nil // they keep earlier snapshots in memory
	return true
}

// shareLeaf returns the secret of a leaf, which instances without a login share. The chain identifies the key.
func (m *Builder) shareLeaf(leaf *proxycfg.Leaf) *resourcePart {
	work := func() *resourcePart {
		out := Resources{}
		body, err := Pack(newLeafSecret(SecretLeaf, leaf))
		if err == nil {
			var r Resource
			r, err = newResource(SecretLeaf, body)
			out.put(Secret, r)
		}
		return &resourcePart{out: out, err: err}
	}
	return m.sharePart(sha256.Sum256([]byte(SecretLeaf+"\n"+leaf.Chain)), work)
}
