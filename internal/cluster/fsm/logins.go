package fsm

import (
	"fmt"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	register(commands{
		40: Login{},
		41: LoginProofsReap{},
		42: TokenRenew{},
		43: LoginUndo{},
	})
}

// ErrProofUsed is returned for a login with a bearer token that was used before, if the auth method requires single
// use.
var ErrProofUsed = errs.New(errs.Denied, "Permission denied: bearer token was used before")

// Login creates the token of a login and stores its proof. It fails if the auth method was deleted, so that no login
// outlives its method.
type Login struct {
	Token       acl.Token
	Method      tenancy.Scope // scope of Token.AuthMethod
	MethodIndex uint64        // CreateIndex of the method that verified the login
	// Lease permits Token to replace the token with the same accessor from an earlier login. The old secret is no
	// longer valid then.
	Lease bool

	Proof     string // see authmethod.Identity; "" for none
	ProofEnds time.Time
	SingleUse bool // reject a Proof that an earlier login has used
	Final     bool `codec:",omitempty"` // later logins reject the Proof also without SingleUse

	IAMEntity *authmethod.IAMEntity `codec:",omitempty"` // stored as by IAMEntitySet; may be nil
}

// Apply implements Command and returns ErrProofUsed, the errs.Invalid errors of TokenSet, and an error that wraps
// acl.ErrNoSuch if the method was deleted.
func (c Login) Apply(tx *state.Tx) error {
	m, err := tx.AuthMethod(nil, c.Method, c.Token.AuthMethod)
	if err != nil {
		return err
	}
	if m == nil || m.CreateIndex != c.MethodIndex {
		return fmt.Errorf("%w: auth method %q not found", acl.ErrNoSuch, c.Token.AuthMethod)
	}
	if err := CheckTask(tx, c.Token.Task()); err != nil {
		return err
	}
	if err := CheckPerson(tx, &c.Token); err != nil {
		return err
	}
	used, err := tx.LoginProof(nil, c.Proof)
	if err != nil {
		return err
	}
	if used != nil && (c.SingleUse || used.Final) {
		return ErrProofUsed
	}
	old, err := c.replaced(tx)
	if err != nil {
		return err
	}
	if err := c.put(tx, old); err != nil {
		return err
	}
	if c.IAMEntity != nil {
		if err := (IAMEntitySet{*c.IAMEntity}).Apply(tx); err != nil {
			return err
		}
	}
	if c.Proof == "" || used != nil {
		return nil
	}
	return tx.PutLoginProof(authmethod.UsedProof{Proof: c.Proof, Ends: c.ProofEnds, AccessorID: c.Token.AccessorID, Final: c.Final})
}

// replaced returns the existing token of a lease or nil. The earlier login may have created it in another namespace.
func (c Login) replaced(tx *state.Tx) (*acl.Token, error) {
	old, err := tx.TokenByAccessor(nil, c.Token.AccessorID)
	if err != nil || old == nil {
		return nil, err
	}
	if !c.Lease || !strings.EqualFold(old.AuthMethod, c.Token.AuthMethod) || old.AuthMethodNamespace != c.Token.AuthMethodNamespace ||
		old.Partition != c.Token.Partition {
		return nil, ErrAccessorInUse
	}
	return old, nil
}

// put stores the token, which replaces old unless old is nil.
func (c Login) put(tx *state.Tx, old *acl.Token) error {
	if old == nil {
		return putToken(tx, c.Token, nil)
	}
	used, err := idInUse(tx, c.Token.SecretID.Reveal())
	if err != nil {
		return err
	}
	if used {
		return errSecretInUse
	}
	if err := tx.CheckScope(c.Token.Scope); err != nil {
		return err
	}
	if err := checkLinks(tx, &c.Token); err != nil {
		return err
	}
	if old.Scope != c.Token.Scope {
		if err := tx.DeleteToken(old.Scope, old.AccessorID); err != nil {
			return err
		}
	}
	return tx.PutToken(c.Token)
}

// LoginUndo removes the token of a login that was not returned to the client. The token is identified by its secret, so
// a newer token with the same accessor is kept.
type LoginUndo struct{ SecretID logging.Secret }

// Apply implements Command.
func (c LoginUndo) Apply(tx *state.Tx) error {
	t, err := tx.TokenBySecret(nil, c.SecretID)
	if err != nil || t == nil {
		return err
	}
	return tx.DeleteToken(t.Scope, t.AccessorID)
}

// LoginProofsReap removes the proofs in Proofs that have expired at Now.
type LoginProofsReap struct {
	Proofs []string
	Now    time.Time
}

// Apply implements Command.
func (c LoginProofsReap) Apply(tx *state.Tx) error {
	for _, proof := range c.Proofs {
		used, err := tx.LoginProof(nil, proof)
		if err != nil {
			return err
		}
		if used == nil || used.Ends.After(c.Now) {
			continue
		}
		if err := tx.DeleteLoginProof(proof); err != nil {
			return err
		}
	}
	return nil
}

// TokenRenew changes the expiration time of a token that has not expired at Now and still has the ModifyIndex IfIndex.
type TokenRenew struct {
	Scope          tenancy.Scope
	AccessorID     string
	IfIndex        uint64
	ExpirationTime time.Time
	Now            time.Time
}

// Apply implements Command and returns ErrChanged, or acl.ErrNotFound if the token has expired.
func (c TokenRenew) Apply(tx *state.Tx) error {
	t, err := tx.Token(nil, c.Scope, c.AccessorID)
	if err != nil {
		return err
	}
	switch {
	case t == nil || t.Expired(c.Now):
		return acl.ErrNotFound
	case t.ModifyIndex != c.IfIndex:
		return ErrChanged
	}
	renewed := *t
	renewed.ExpirationTime = &c.ExpirationTime
	return tx.PutToken(renewed)
}
