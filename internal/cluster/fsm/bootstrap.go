package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
)

func init() {
	register(commands{
		5: ACLBootstrap{},
		6: ACLInit{},
	})
}

// ACLBootstrap creates the first management token, once. A ResetIndex equal to the index of the last bootstrap permits
// another one; 0 is no reset.
type ACLBootstrap struct {
	Token      acl.Token
	ResetIndex uint64
}

// Permitted returns an error if a bootstrap is not allowed now.
func (c ACLBootstrap) Permitted(tx *state.Tx) error {
	index, done := tx.Bootstrap()
	switch {
	case !done || c.ResetIndex == index:
		return nil
	case c.ResetIndex == 0:
		return errs.Errorf(errs.Denied, "Permission denied: ACL bootstrap no longer allowed (reset index: %d)", index)
	}
	return errs.Errorf(errs.Invalid, "Invalid bootstrap reset index (specified %d, reset index: %d)", c.ResetIndex, index)
}

// Apply implements Command.
func (c ACLBootstrap) Apply(tx *state.Tx) error {
	if err := c.Permitted(tx); err != nil {
		return err
	}
	if err := (TokenSet{Token: c.Token, Create: true}).Apply(tx); err != nil {
		return err
	}
	return tx.SetBootstrapped()
}

// ACLInit creates the built-in policies and the configured tokens that do not exist yet, and updates the rules of
// built-in policies. Tokens are identified by their secret. Bootstrapped also ends the bootstrap, as a configured
// initial management token does.
type ACLInit struct {
	Policies     []acl.Policy
	Tokens       []acl.Token
	Bootstrapped bool
}

// Apply implements Command. Applying it again changes nothing.
func (c ACLInit) Apply(tx *state.Tx) error {
	for _, p := range c.Policies {
		if err := initPolicy(tx, p); err != nil {
			return err
		}
	}
	for _, t := range c.Tokens {
		old, err := tx.TokenBySecret(nil, t.SecretID)
		if err != nil {
			return err
		}
		if old != nil {
			continue
		}
		if err := (TokenSet{Token: t, Create: true}).Apply(tx); err != nil {
			return err
		}
	}
	if _, done := tx.Bootstrap(); c.Bootstrapped && !done {
		return tx.SetBootstrapped()
	}
	return nil
}

// initPolicy creates a built-in policy or updates its rules. An existing name and description are kept.
func initPolicy(tx *state.Tx, p acl.Policy) error {
	old, err := tx.Policy(nil, p.Scope, p.ID)
	if err != nil {
		return err
	}
	if old != nil {
		if old.Rules == p.Rules {
			return nil
		}
		rules, hash := p.Rules, p.Hash
		p = *old
		p.Rules, p.Hash = rules, hash
	}
	return PolicySet{Policy: p}.Apply(tx)
}
