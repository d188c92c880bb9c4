package meshtls

import (
	"crypto/tls"
	"errors"
	"reflect"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/model/ca"
)

var errRevokedLeaf = errors.New("the certificate is revoked")

// Revoked reports whether the leaf of a client in this cluster is revoked.
func (s Source) Revoked(r *ca.Revocations, m ca.Mark) bool {
	return s.Peer == "" && r.Covers(s.ServiceID, m)
}

// checkRevoked returns an error if the verified leaf of the other end is revoked.
func (i *Identity) checkRevoked(id ca.ServiceID, s *tls.ConnectionState) error {
	if i.revocations.Load().Covers(id, ca.MarkOf(s.PeerCertificates[0].SerialNumber)) {
		return errRevokedLeaf
	}
	return nil
}

// PeerMark returns the mark in the leaf of the other end; without TLS there is none.
func PeerMark(conn *relay.Conn) ca.Mark {
	if conn.TLS != nil {
		return ca.MarkOf(conn.TLS.ConnectionState().PeerCertificates[0].SerialNumber)
	}
	return ca.Mark{}
}

// Revoke makes all handshakes fail until Update provides another leaf.
func (i *Identity) Revoke() { i.revoked.Store(true) }

// Revoked reports whether Revoke is in effect.
func (i *Identity) Revoked() bool { return i.revoked.Load() }

// SetRevocations replaces the revoked leaves, and reports whether they have changed.
func (i *Identity) SetRevocations(r *ca.Revocations) bool {
	return !reflect.DeepEqual(i.revocations.Swap(r), r)
}

// Revocations returns the revoked leaves. The result may be nil.
func (i *Identity) Revocations() *ca.Revocations { return i.revocations.Load() }
