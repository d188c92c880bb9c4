package caapi

import (
	"context"

	"github.com/lictor/lictor/internal/model/ca"
)

// Waiting returns how many requests wait for a signing slot.
func (e *Leafs) Waiting() int {
	_, waiting, _ := e.limit.slots.Stats()
	return waiting
}

// Enter takes the turn of a request for a service.
func (e *Leafs) Enter(ctx context.Context, service string) (done func(), err error) {
	_, config, err := e.Signers.Signer(e.Store.Read())
	if err != nil {
		return nil, err
	}
	return e.limit.enter(ctx, config, ca.ServiceID{Service: service})
}

// SetWithWarnings is Set with the warnings of the response.
var SetWithWarnings = (*CAConfigs).setWithWarnings
