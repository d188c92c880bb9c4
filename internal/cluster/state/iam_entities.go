package state

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// VersionIAMEntities is the format version of the responses of IAM, and the number of their table.
const VersionIAMEntities = 158

// Responses count across all scopes, so that a denial at one auth method applies to the others.
func iamEntityAt(e *authmethod.IAMEntity) (tenancy.Scope, string) { return tenancy.Default, e.Key }

var iamEntities = stored(VersionIAMEntities, &resource[authmethod.IAMEntity]{
	at:      iamEntityAt,
	rows:    store.NewTable("iam-entities", iamEntityAt),
	indexes: func(e *authmethod.IAMEntity) (*uint64, *uint64) { return &e.CreateIndex, &e.ModifyIndex },
})

// IAMEntity returns the last response of IAM with a key, or nil.
func (tx *Tx) IAMEntity(key string) (*authmethod.IAMEntity, error) {
	return iamEntities.rows.Get(tx.db, nil, tenancy.Default, key)
}

// IAMEntities returns all stored responses of IAM.
func (tx *Tx) IAMEntities() ([]*authmethod.IAMEntity, error) {
	return iamEntities.rows.List(tx.db, nil, tenancy.Default)
}

// PutIAMEntity stores a response of IAM.
func (tx *Tx) PutIAMEntity(e authmethod.IAMEntity) error { return iamEntities.put(tx, e) }

// PruneIAMEntities removes the responses from before a time.
func (tx *Tx) PruneIAMEntities(before time.Time) error {
	all, err := tx.IAMEntities()
	for _, e := range all {
		if err == nil && e.Time.Before(before) {
			err = iamEntities.remove(tx, tenancy.Default, e.Key)
		}
	}
	return err
}
