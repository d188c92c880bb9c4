package attentionapi

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Expirations lists the next expirations at any time in the future, without objects that are renewed automatically.
type Expirations struct {
	Next  []Expiration // the certificates and tokens that expire next
	Needs []string     `json:",omitempty"` // missing permissions of the caller for a complete list
	// Incomplete is set if too many tokens were read to list all tokens without a login.
	Incomplete bool `json:",omitempty"`
}

// Expiration is a certificate or token with its end.
type Expiration struct {
	What  string    // such as "mesh CA", or the description of a token
	Ends  time.Time // time of the expiry
	Token string    `json:",omitempty"` // accessor ID
	tenancy.Scope
}

// maxExpirations is the maximum length of the list.
const maxExpirations = 10

// expirations handles GET /v1/operator/expirations.
func (a *API) expirations(r *httpserver.Request) (any, error) {
	return r.Answer(a.Expirations(r.Context(), r.Caller, r.Scope.Partition, r.Read))
}

// Expirations returns the certificates of the cluster and the tokens of a partition that expire next.
func (a *API) Expirations(ctx context.Context, caller acl.Caller, partition string, r operation.Read) (*Expirations, operation.Meta, error) {
	var out *Expirations
	meta, err := a.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		caller.SkipCheck() // the roots are public
		out = &Expirations{Next: []Expiration{}}
		end, err := activeRootEnd(tx, ws)
		if err != nil {
			return 0, err
		}
		out.add(Expiration{What: "mesh CA", Ends: end, Scope: tenancy.Default})
		if caller.Allowed(tenancy.Default, acl.OperatorRead, "") {
			if s := a.meshCAStatus(); s != nil && s.Provider != ca.ConsulProvider {
				out.add(Expiration{What: "signing without " + s.Provider + " (extended daily)", Ends: s.SignsUntil, Scope: tenancy.Default})
			}
			for _, e := range a.Certificates() {
				out.add(Expiration{What: "certificate " + e.What, Ends: e.Ends, Scope: tenancy.Default})
			}
		} else {
			out.Needs = append(out.Needs, acl.OperatorRead.String())
		}
		used, err := usedCertificates(tx, ws, partition)
		if err != nil {
			return 0, err
		}
		for _, u := range used {
			if a.CanRead(caller, u.entry) {
				required, _ := gateway.Validity(u.entry.InlineCertificate)
				out.add(Expiration{What: "gateway certificate " + u.entry.Name, Ends: required.Until, Scope: u.entry.Scope})
			}
		}
		if a.Resolver.Enabled {
			if err := a.expiringTokens(tx, caller, partition, out); err != nil {
				return 0, err
			}
		}
		slices.SortStableFunc(out.Next, func(a, b Expiration) int { return a.Ends.Compare(b.Ends) })
		out.Next = out.Next[:min(len(out.Next), maxExpirations)]
		return tx.WatchTables(ws, state.TableCARoots, state.TableConfigEntries, state.TableTokens)
	})
	return out, meta, err
}

func (x *Expirations) add(e Expiration) {
	if !e.Ends.IsZero() {
		e.Ends = e.Ends.UTC()
		x.Next = append(x.Next, e)
	}
}

func (a *API) expiringTokens(tx *state.Tx, caller acl.Caller, partition string, out *Expirations) error {
	if !caller.Allowed(tenancy.Scope{Partition: partition, Namespace: tenancy.DefaultName}, acl.ACLRead, "") {
		out.Needs = append(out.Needs, acl.ACLRead.String())
		return nil
	}
	now := a.Time()
	tokens, err := tx.TokensExpiring(now.AddDate(100, 0, 0), maxExpiring)
	if err != nil {
		return err
	}
	found := 0
	for _, t := range tokens {
		if t.AuthMethod != "" || t.Partition != partition || !caller.Allowed(t.Scope, acl.ACLRead, "") || t.Expired(now) {
			continue
		}
		out.add(Expiration{What: cmp.Or(t.Description, t.AccessorID), Ends: *t.ExpirationTime, Token: t.AccessorID, Scope: t.Scope})
		if found++; found == maxExpirations {
			return nil
		}
	}
	out.Incomplete = len(tokens) == maxExpiring
	return nil
}

// activeRootEnd returns the end of the mesh CA's active root, the zero time if there is none.
func activeRootEnd(tx *state.Tx, ws memdb.WatchSet) (time.Time, error) {
	roots, err := tx.CARoots(ws)
	if err != nil {
		return time.Time{}, err
	}
	for _, r := range roots {
		if block, _ := pem.Decode([]byte(r.RootCert)); r.Active && block != nil {
			if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
				return cert.NotAfter, nil
			}
		}
	}
	return time.Time{}, nil
}
