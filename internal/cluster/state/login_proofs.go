package state

import (
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Used proofs count across all scopes and auth methods.
func loginProofAt(p *authmethod.UsedProof) (tenancy.Scope, string) { return store.Global, p.Proof }

var (
	loginProofEnds = store.Unique("end", func(p *authmethod.UsedProof, add func(tenancy.Scope, string)) {
		add(store.Global, expiryKey(p.Ends)+p.Proof)
	})

	loginProofs = stored(40, &resource[authmethod.UsedProof]{
		at:      loginProofAt,
		rows:    store.NewTable("login-proofs", loginProofAt, loginProofEnds),
		indexes: func(p *authmethod.UsedProof) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
	})

	// TableLoginProofs is the table of used login proofs.
	TableLoginProofs = loginProofs.table
)

// LoginProof returns the login that used a proof, or nil.
func (tx *Tx) LoginProof(ws memdb.WatchSet, proof string) (*authmethod.UsedProof, error) {
	return loginProofs.rows.Get(tx.db, ws, store.Global, proof)
}

// LoginProofsExpiring returns at most limit proofs that expire at or before a time, sorted by expiration time.
func (tx *Tx) LoginProofsExpiring(before time.Time, limit int) ([]*authmethod.UsedProof, error) {
	return loginProofs.rows.Through(tx.db, loginProofEnds, store.Global, expiryKey(before), limit)
}

// PutLoginProof stores a used proof.
func (tx *Tx) PutLoginProof(p authmethod.UsedProof) error { return loginProofs.put(tx, p) }

// DeleteLoginProof removes a used proof.
func (tx *Tx) DeleteLoginProof(proof string) error {
	return loginProofs.remove(tx, store.Global, proof)
}
