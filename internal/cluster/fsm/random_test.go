package fsm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// random generates commands about a small set of objects, so that commands affect each other. tx is the state before
// the next command.
type random struct {
	*rand.Rand
	tx  *state.Tx
	now time.Time
}

// generators returns a random command of each kind, as API requests produce them.
var generators = map[uint64]func(*random) Command{
	1: func(r *random) Command {
		c := TokenSet{Token: r.token(), Create: r.maybe()}
		if old := one[acl.Token](r, state.TableTokens); old != nil && r.maybe() {
			c = TokenSet{Token: *old, IfIndex: old.ModifyIndex}
			c.Token.Description, c.Token.Policies = r.name(), r.policies()
		}
		return c
	},
	2: func(r *random) Command { return TokenDelete{Scope: r.scope(), AccessorID: r.id("a")} },
	3: func(r *random) Command {
		t, m := r.login()
		return TokenLogin{Token: t, Method: m.Scope, MethodIndex: pick(r, 0, m.CreateIndex)}
	},
	4: func(r *random) Command {
		c := TokensReap{Now: r.now}
		for range r.IntN(4) {
			c.Tokens = append(c.Tokens, TokenRef{Scope: r.scope(), AccessorID: r.id("a")})
		}
		return c
	},
	5: func(r *random) Command {
		index, _ := r.tx.Bootstrap()
		return ACLBootstrap{Token: r.token(), ResetIndex: pick(r, 0, 1, index)}
	},
	6: func(r *random) Command {
		return ACLInit{
			Policies: []acl.Policy{policy(tenancy.Default, acl.GlobalManagementID, acl.GlobalManagementName)},
			Tokens:   []acl.Token{r.token()}, Bootstrapped: r.maybe(),
		}
	},
	7: func(r *random) Command { return PolicySet{Policy: policy(r.scope(), r.id("p"), r.name())} },
	8: func(r *random) Command { return PolicyDelete{Scope: r.scope(), ID: r.id("p")} },
	9: func(r *random) Command {
		return RoleSet{Role: role(r.scope(), r.id("r"), r.name(), r.policies()...)}
	},
	10: func(r *random) Command { return RoleDelete{Scope: r.scope(), ID: r.id("r")} },
	11: func(r *random) Command {
		m := method(r.scope(), r.name())
		m.Type = pick(r, "aws-iam", "aws-iam", "jwt")
		return AuthMethodSet{Method: m}
	},
	12: func(r *random) Command { return AuthMethodDelete{Scope: r.scope(), Name: r.name()} },
	13: func(r *random) Command {
		return BindingRuleSet{Rule: authmethod.BindingRule{
			ID: r.id("b"), AuthMethod: r.name(), BindType: pick(r, "service", "role", "policy"), BindName: r.name(), Scope: r.scope(),
		}}
	},
	14: func(r *random) Command { return BindingRuleDelete{Scope: r.scope(), ID: r.id("b")} },
	15: func(r *random) Command {
		p := tenancy.Partition{Name: pick(r, "default", "east", "west"), Description: r.name()}
		m := policy(tenancy.Scope{Partition: p.Name, Namespace: "default"}, "p-management", "namespace-management")
		return PartitionSet{Partition: p, Management: pick(r, nil, &m)}
	},
	16: func(r *random) Command {
		s := r.scope()
		n := tenancy.Namespace{Name: s.Namespace, Partition: s.Partition, Description: r.name()}
		if r.maybe() {
			n.ACLs = &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: r.id("p")}}}
		}
		m := policy(s, "p-management", "namespace-management")
		return NamespaceSet{Namespace: n, Management: pick(r, nil, &m)}
	},
	17: func(r *random) Command { return CARootSet{Root: r.root(), IfActive: r.signing()} },
	18: func(r *random) Command {
		return AutopilotSet{Config: autopilot.Config{MinQuorum: uint64(r.IntN(5))}, Compare: r.IntN(4) == 0}
	},
	40: func(r *random) Command {
		t, m := r.login()
		return Login{
			Token: t, Method: m.Scope, MethodIndex: m.CreateIndex, Lease: r.maybe(),
			Proof: pick(r, "", r.id("f")), ProofEnds: r.now.Add(time.Hour), SingleUse: r.maybe(),
		}
	},
	41: func(r *random) Command { return LoginProofsReap{Proofs: []string{r.id("f"), r.id("f")}, Now: r.now} },
	42: func(r *random) Command {
		t := one[acl.Token](r, state.TableTokens)
		if t == nil {
			t = &acl.Token{Scope: r.scope(), AccessorID: r.id("a")}
		}
		return TokenRenew{Scope: t.Scope, AccessorID: t.AccessorID, IfIndex: t.ModifyIndex, ExpirationTime: r.now.Add(time.Hour), Now: r.now}
	},
	43: func(r *random) Command { return LoginUndo{SecretID: logging.Secret(r.id("s"))} },
	50: func(r *random) Command {
		s := r.scope()
		return NamespaceDelete{Partition: s.Partition, Name: s.Namespace, Now: r.now}
	},
	51: func(r *random) Command { return PartitionDelete{Name: r.scope().Partition, Now: r.now} },
	52: func(r *random) Command { return r.purge() },
	60: func(r *random) Command { return r.register() },
	61: func(r *random) Command { return r.deregister() },
	62: func(r *random) Command { return coordinate(r.scope().PartitionRoot(), r.name(), r.Float64()) },
	143: func(r *random) Command {
		to := configentry.Service{Name: []string{r.name(), "*"}[r.IntN(2)], Scope: r.scope()}
		return IntentionModeSet{Destination: to, Audit: r.IntN(3) > 0, Explicit: r.IntN(2) > 0}
	},
	state.VersionExternalCA: func(r *random) Command {
		return CAStateSet{State: ca.State{Config: ca.DefaultConfig(), Roots: []ca.Root{r.root()}}, IfIndex: r.tx.CAIndex()}
	},
	state.VersionObservedCalls: func(r *random) Command {
		return observe(meshService("web"), configentry.Service{Name: strings.ToLower(r.name()), Scope: r.scope()}, r.now)
	},
	state.VersionRevocations:  func(r *random) Command { return revoke(strings.ToLower(r.name()), r.now) },
	state.VersionObservedGaps: func(r *random) Command { return gapAt(meshService(strings.ToLower(r.name())), r.now) },
	state.VersionPeople:       func(r *random) Command { return revokePerson(strings.ToLower(r.name()), r.now) },
	state.VersionIAMEntities:  func(r *random) Command { return iamResponded(r.id("a"), r.now) },
	state.VersionTokenUses:    func(r *random) Command { return tokenUsed(r.id("a"), r.now) },
	state.VersionDeployments:  func(r *random) Command { return r.deployments() },
	70:                        func(r *random) Command { return *r.kvOp(writingVerbs...) },
	71:                        func(r *random) Command { return r.txn() },
	72:                        func(r *random) Command { return SessionCreate{Session: r.session()} },
	73:                        func(r *random) Command { return SessionDestroy{Scope: r.scope(), ID: r.id("e")} },
	74: func(r *random) Command {
		return SessionsExpire{Sessions: []SessionDestroy{{r.scope(), r.id("e")}, {r.scope(), r.id("e")}}}
	},
	144: func(r *random) Command { return r.entryTxn() },

	100: func(r *random) Command { return r.setEntry() },
	101: func(r *random) Command { return r.deleteEntry() },
	102: func(r *random) Command { return r.setIntention() },
	103: func(r *random) Command { return r.deleteIntention() },
	110: func(r *random) Command {
		c := CASet{Config: ca.DefaultConfig(), IfActive: r.signing()}
		c.Config.LeafCertTTL = time.Duration(1+r.IntN(9)) * time.Hour
		if old, err := r.tx.CAConfig(nil); err == nil {
			c.IfConfig = old.ModifyIndex
		}
		if r.maybe() {
			root := r.root()
			c.Root = &root
		}
		return c
	},
	111: func(r *random) Command { return CARootsPrune{IDs: []string{r.id("c"), r.id("c")}} },
}

func pick[T any](r *random, from ...T) T { return from[r.IntN(len(from))] }

// one returns any row of a table, nil if the table is empty.
func one[R any](r *random, table *state.Table) *R {
	rows, err := r.tx.Rows(table)
	if err != nil {
		panic(err)
	}
	var found *R
	seen := 0
	for row := range rows {
		if seen++; r.IntN(seen) == 0 {
			found = row.(*R)
		}
	}
	return found
}

func (r *random) maybe() bool { return r.IntN(2) == 0 }

// name returns a name as entered by a user. Some names differ only in case.
func (r *random) name() string {
	return pick(r, "web", "web", "Web", "api", "API", "db", "key", "\u212aey", "ſea", "sea", "x y/ü")
}

func (r *random) id(kind string) string {
	return fmt.Sprintf("%s%07d-0000-4000-8000-000000000000", kind, r.IntN(12))
}

func (r *random) scope() tenancy.Scope {
	return tenancy.Scope{Partition: pick(r, "default", "default", "east", "west"), Namespace: pick(r, "default", "default", "team", "ops")}
}

func (r *random) policies() (links []acl.Link) {
	for range r.IntN(3) {
		links = append(links, acl.Link{ID: pick(r, r.id("p"), acl.GlobalManagementID)})
	}
	return links
}

func (r *random) token() acl.Token {
	t := token(r.scope(), r.id(pick(r, "a", "a", "a", "s")), r.id(pick(r, "s", "s", "a")))
	t.Policies = r.policies()
	if r.IntN(4) == 0 {
		t.Roles = []acl.Link{{ID: r.id("r")}}
	}
	if r.maybe() {
		end := r.now.Add(time.Duration(r.IntN(10)) * time.Second)
		t.ExpirationTime = &end
	}
	return t
}

// login returns the token of a login and the auth method, possibly deleted.
func (r *random) login() (acl.Token, authmethod.Method) {
	m := one[authmethod.Method](r, state.TableAuthMethods)
	if m == nil {
		m = &authmethod.Method{Name: r.name(), Scope: r.scope()}
	}
	t := r.token()
	t.Scope, t.AuthMethod, t.AuthMethodNamespace = pick(r, t.Scope, m.Scope), m.Name, m.Namespace
	return t, *m
}

// signing returns the ID of the active root, "" if there is none.
func (r *random) signing() string {
	if root, err := r.tx.ActiveCARoot(nil); err == nil && root != nil {
		return root.ID
	}
	return ""
}

func (r *random) root() ca.Root {
	return ca.Root{ID: r.id("c"), TrustDomain: "u.consul", Active: r.IntN(4) > 0, Created: r.now, LeafTTL: time.Hour}
}

// purge returns a NamespacePurge of a namespace marked for deletion, if one exists.
func (r *random) purge() Command {
	s := r.scope()
	if n, err := r.tx.DeletedNamespace(nil); err == nil && n != nil {
		s = n.Scope()
	}
	return NamespacePurge{Scope: s, Limit: uint64(1 + r.IntN(200))}
}
