// Package apitest provides the operations of all resources for tests, with a state that is not replicated.
package apitest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/api/v1/operatorapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// MemoryRaft applies each command at once, after encoding and decoding it as in the log.
type MemoryRaft struct {
	Mu     sync.Mutex
	Fsm    *fsm.FSM
	Index  uint64
	Before func(fsm.Command) // called without the lock
	now    func() time.Time  // nil is time.Now
}

func (r *MemoryRaft) Propose(ctx context.Context, cmd fsm.Command) (uint64, error) {
	_, index, err := r.propose(ctx, cmd)
	return index, err
}

func (r *MemoryRaft) ProposeWithResult(ctx context.Context, cmd fsm.WithResult) (any, uint64, error) {
	return r.propose(ctx, cmd)
}

func (r *MemoryRaft) propose(ctx context.Context, cmd fsm.Command) (any, uint64, error) {
	if r.Before != nil {
		r.Before(cmd)
	}
	if err := ctx.Err(); err != nil {
		return nil, 0, errs.Errorf(errs.Unavailable, "not proposed: %w", err)
	}
	data, err := fsm.Encode(cmd)
	if err != nil {
		return nil, 0, err
	}
	at := time.Now()
	if r.now != nil {
		at = r.now()
	}
	r.Mu.Lock()
	defer r.Mu.Unlock()
	if err := r.Fsm.CheckCondition(cmd); err != nil {
		return nil, 0, err
	}
	r.Index++
	applied := r.Fsm.Apply(&raft.Log{Index: r.Index, Data: data, AppendedAt: at}).(fsm.Applied)
	return applied.Answers[0], r.Index, applied.Errors[0]
}

// World is a server without network listeners.
type World struct {
	*operation.Backend
	T     testing.TB
	State *state.Store
	Raft  *MemoryRaft
	Clock time.Time
	Kind  *fakeType

	Tokens   *aclapi.Tokens
	Policies *aclapi.Policies
	Roles    *aclapi.Roles
	Methods  *loginapi.AuthMethods
	Rules    *loginapi.BindingRules
	Logins   *loginapi.Logins
	Parts    *aclapi.Partitions
	Spaces   *aclapi.Namespaces

	Root acl.Caller // has all permissions
}

var Ctx = context.Background()

// NewWorld returns a server after the initialization and the bootstrap of ACLs.
func NewWorld(t testing.TB) *World {
	w := EmptyWorld(t)
	w.Root = w.bootstrap()
	return w
}

// EmptyWorld returns a server after the initialization of ACLs and before the bootstrap.
func EmptyWorld(t testing.TB) *World {
	store := state.New()
	w := &World{
		T:     t,
		State: store,
		Raft:  &MemoryRaft{Fsm: fsm.New(store), Index: 10},
		Clock: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC),
		Kind:  &fakeType{},
	}
	now := func() time.Time { return w.Clock }
	w.Raft.now = now
	w.Backend = &operation.Backend{Store: store, Raft: w.Raft, Now: now, Resolver: &operation.Resolver{
		Store: store, Now: now, Enabled: true, Datacenter: "dc1", NodeName: "n1", DownPolicy: "extend-cache",
	}}
	verifiers := &loginapi.Verifiers{Types: []authmethod.Type{w.Kind}}
	w.Tokens = &aclapi.Tokens{Backend: w.Backend}
	w.Policies = &aclapi.Policies{Backend: w.Backend}
	w.Roles = &aclapi.Roles{Backend: w.Backend}
	w.Methods = &loginapi.AuthMethods{Backend: w.Backend, Verifiers: verifiers}
	w.Rules = &loginapi.BindingRules{Backend: w.Backend, Verifiers: verifiers}
	w.Logins = &loginapi.Logins{Backend: w.Backend, Verifiers: verifiers}
	w.Parts = &aclapi.Partitions{Backend: w.Backend}
	w.Spaces = &aclapi.Namespaces{Backend: w.Backend}
	anonymous := acl.Token{
		AccessorID: acl.AnonymousAccessor, SecretID: acl.AnonymousSecret,
		Description: acl.AnonymousDescription, CreateTime: w.Clock, Scope: tenancy.Default,
	}
	w.Propose(fsm.ACLInit{Policies: acl.BuiltinPolicies(), Tokens: []acl.Token{anonymous}})
	return w
}

func (w *World) Propose(cmd fsm.Command) {
	w.T.Helper()
	if _, err := w.Raft.Propose(Ctx, cmd); err != nil {
		w.T.Fatal(err)
	}
}

func (w *World) bootstrap() acl.Caller {
	w.T.Helper()
	token, err := (&aclapi.Bootstraps{Backend: w.Backend}).Bootstrap(Ctx, "")
	if err != nil {
		w.T.Fatal(err)
	}
	return w.Resolve(token.SecretID)
}

func (w *World) Resolve(secret logging.Secret) acl.Caller {
	w.T.Helper()
	caller, err := w.Resolver.Resolve(Ctx, secret)
	if err != nil {
		w.T.Fatal(err)
	}
	return caller
}

// In returns a scope, and creates it if necessary.
func (w *World) In(partition, namespace string) tenancy.Scope {
	w.T.Helper()
	s := tenancy.Scope{Partition: partition, Namespace: namespace}
	if p, _ := w.State.Read().Partition(nil, partition); p == nil {
		Must(w.Parts.Set(Ctx, w.Root, "", tenancy.Partition{Name: partition}, nil))(w.T)
	}
	if n, _ := w.State.Read().Namespace(nil, partition, namespace); n == nil {
		Must(w.Spaces.Set(Ctx, w.Root, "", tenancy.Namespace{Name: namespace, Partition: partition}, nil))(w.T)
	}
	return s
}

// Policy creates a policy in s. Tests may change the returned copy while others read the state.
func (w *World) Policy(s tenancy.Scope, name, rules string) *acl.Policy {
	w.T.Helper()
	created := *Must(w.Policies.Create(Ctx, w.Root, acl.Policy{Name: name, Rules: rules, Scope: s}))(w.T)
	return &created
}

// Role creates a role in s, and returns a copy.
func (w *World) Role(s tenancy.Scope, r acl.Role) *acl.Role {
	w.T.Helper()
	r.Scope = s
	created := *Must(w.Roles.Create(Ctx, w.Root, r))(w.T)
	return &created
}

// Token creates a token in s, and returns a copy.
func (w *World) Token(s tenancy.Scope, t acl.Token) *acl.Token {
	w.T.Helper()
	t.Scope = s
	created := *Must(w.Tokens.Create(Ctx, w.Root, aclapi.TokenWrite{Token: t}))(w.T)
	return &created
}

// Caller returns a caller with a new token and policy in s.
func (w *World) Caller(s tenancy.Scope, rules string) acl.Caller {
	w.T.Helper()
	p := w.Policy(s, "p-"+uuid.New(), rules)
	return w.Resolve(w.Token(s, acl.Token{Policies: []acl.Link{{ID: p.ID}}}).SecretID)
}

// CountTokens returns the number of tokens in all scopes.
func (w *World) CountTokens() int {
	w.T.Helper()
	tx, n := w.State.Read(), 0
	for _, p := range Must(tx.Partitions(nil))(w.T) {
		n += len(Must(tx.Tokens(nil, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard}, state.TokenFilter{}))(w.T))
	}
	return n
}

// Must returns a function that returns v, or fails the test after an error.
func Must[V any](v V, err error) func(testing.TB) V {
	return func(t testing.TB) V {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// WantError checks the kind and the text of an error. An empty text expects no error.
func WantError(t *testing.T, err error, kind errs.Kind, text string) {
	t.Helper()
	if text == "" {
		if err != nil {
			t.Fatalf("unexpected error: %v", err)
		}
		return
	}
	if err == nil {
		t.Fatalf("no error, want %q", text)
	}
	if err.Error() != text || errs.KindOf(err) != kind {
		t.Fatalf("got %v error %q\nwant %v error %q", errs.KindOf(err), err, kind, text)
	}
}

// fakeType is an auth method type whose bearer token lists the proven attributes, such as "name=web". "id" is the
// unique ID, and "proof" the proof.
type fakeType struct {
	mu     sync.Mutex
	Opened int
	Config map[string]any // of the last opened method
	During func()         // called during the verification of a login
}

func (*fakeType) Name() string { return "aws-iam" }

func (f *fakeType) Open(config map[string]any) (authmethod.Verifier, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Opened++
	f.Config = config
	for key := range config {
		if key != "Trusted" {
			return nil, errs.Errorf(errs.Invalid,
				"error decoding config: decoding failed due to the following error(s):\n\n'Config' has invalid keys: %s", key)
		}
	}
	return fakeVerifier{f}, nil
}

type fakeVerifier struct{ kind *fakeType }

var fakeVariables = []string{"entity_name", "account_id", "entity_tags.ns", "entity_tags.service"}

func (v fakeVerifier) Verify(ctx context.Context, bearer logging.Secret) (authmethod.Identity, error) {
	if v.kind.During != nil {
		v.kind.During()
	}
	if name, refused := strings.CutPrefix(bearer.Reveal(), "refused"); refused {
		return authmethod.Identity{}, authmethod.WithHint(errs.New(errs.Denied, "IAM principal is not trusted"), authmethod.Hint{
			Change: "the login needs another role", Principal: "role/untrusted" + name, Trusted: []string{"role/web"}, Config: map[string]any{"Trusted": []string{"role/untrusted" + name}},
		})
	}
	if err := ctx.Err(); err != nil {
		return authmethod.Identity{}, err
	}
	values := map[string]string{}
	for _, pair := range strings.Fields(bearer.Reveal()) {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return authmethod.Identity{}, errs.New(errs.Invalid, "invalid token: unexpected end of JSON input")
		}
		values[name] = value
	}
	id := fakeIdentity(values)
	id.Principal, id.UniqueID, id.Account = values["entity_name"], values["id"], values["account_id"]
	if session := values["session_name"]; session != "" {
		id.Variables["session_name"] = session
	}
	id.Proof, id.ProofEnds = values["proof"], ProofEnds
	return id, nil
}

// ProofEnds is the expiration time of bearer tokens with a proof.
var ProofEnds = time.Date(2030, 1, 2, 3, 19, 5, 0, time.UTC)

func (fakeVerifier) Example() authmethod.Identity {
	values := map[string]string{}
	for _, name := range fakeVariables {
		values[name] = authmethod.Placeholder
	}
	return fakeIdentity(values)
}

func fakeIdentity(values map[string]string) authmethod.Identity {
	id := authmethod.Identity{Variables: map[string]string{}, Attributes: map[string]any{}}
	tags := map[string]string{}
	for _, name := range fakeVariables {
		id.Variables[name] = values[name]
		if tag, ok := strings.CutPrefix(name, "entity_tags."); ok {
			tags[tag] = values[name]
		} else {
			id.Attributes[name] = values[name]
		}
	}
	id.Attributes["entity_tags"] = tags
	return id
}

// Login creates the auth method m in the default namespace with a binding rule to a service, and returns the token of a
// login.
func (w *World) Login(t testing.TB) *acl.Token {
	t.Helper()
	Must(w.Methods.Set(Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", MaxTokenTTL: time.Hour, Scope: tenancy.Default}, nil))(t)
	w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "login-${entity_name}"})
	return Must(w.Logins.Login(Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web"}))(t)
}

// Rule creates a binding rule, by default in the default namespace.
func (w *World) Rule(r authmethod.BindingRule) *authmethod.BindingRule {
	w.T.Helper()
	if r.Namespace == "" {
		r.Scope = tenancy.Default
	}
	return Must(w.Rules.Create(Ctx, w.Root, r))(w.T)
}

// Restore replaces the state with a copy.
func (w *World) Restore() {
	w.Raft.Mu.Lock()
	defer w.Raft.Mu.Unlock()
	snapshot, err := w.Raft.Fsm.Snapshot()
	if err != nil {
		w.T.Error(err)
		return
	}
	var sink snapshotSink
	if err := snapshot.Persist(&sink); err != nil {
		w.T.Error(err)
	}
	if err := w.Raft.Fsm.Restore(io.NopCloser(&sink.Buffer)); err != nil {
		w.T.Error(err)
	}
}

// snapshotNode creates and restores snapshots of a World.
type snapshotNode struct {
	*World
	Restores int
}

// Content returns all rows of all tables.
func (w *World) Content() []byte {
	w.T.Helper()
	var b bytes.Buffer
	if err := fsm.WriteSnapshot(&b, w.State.Read()); err != nil {
		w.T.Fatal(err)
	}
	return b.Bytes()
}

// Snapshots returns the snapshot operations of w, and the raft node that they use.
func (w *World) Snapshots() (*operatorapi.Snapshots, *snapshotNode) {
	n := &snapshotNode{World: w}
	return &operatorapi.Snapshots{Backend: w.Backend, Node: n, TempDir: w.T.TempDir()}, n
}

// Archive returns a snapshot archive of w.
func (w *World) Archive() []byte {
	w.T.Helper()
	e, _ := w.Snapshots()
	s, _, err := e.Save(Ctx, w.Root, operation.Read{})
	if err != nil {
		w.T.Fatal(err)
	}
	var b bytes.Buffer
	if err := errors.Join(s.Write(&b), s.Close()); err != nil {
		w.T.Fatal(err)
	}
	return b.Bytes()
}

// Restart returns a new World with w's snapshot.
func Restart(t *testing.T, w *World) *World {
	t.Helper()
	var data bytes.Buffer
	if err := fsm.WriteSnapshot(&data, w.State.Read()); err != nil {
		t.Fatal(err)
	}
	next := EmptyWorld(t)
	if err := next.Raft.Fsm.Restore(io.NopCloser(&data)); err != nil {
		t.Fatal(err)
	}
	next.Raft.Index, next.Clock = w.Raft.Index, w.Clock
	next.Root = next.Resolve(w.Root.Token.SecretID)
	return next
}

func Denied(err error) bool {
	return errs.KindOf(err) == errs.Denied && strings.HasPrefix(err.Error(), "Permission denied: ")
}

type snapshotSink struct{ bytes.Buffer }

func (n *snapshotNode) SaveSnapshot(context.Context) (*raft.SnapshotMeta, io.ReadCloser, error) {
	data := n.Content()
	return &raft.SnapshotMeta{Version: 1, ID: "1", Index: n.Raft.Index, Term: 1, Size: int64(len(data))},
		io.NopCloser(bytes.NewReader(data)), nil
}

func (n *snapshotNode) Restore(ctx context.Context, meta *raft.SnapshotMeta, content io.Reader) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	n.Restores++
	n.Raft.Index = max(n.Raft.Index, meta.Index) + 1
	return n.Raft.Fsm.Restore(io.NopCloser(content))
}

func (*snapshotSink) Close() error { return nil }

func (*snapshotSink) Cancel() error { return nil }

func (*snapshotSink) ID() string { return "" }
