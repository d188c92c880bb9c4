// Package routestest provides the HTTP API for tests, with a local state, and fakes of the agent's remaining parts.
package routestest

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/deploymentapi"
	"github.com/lictor/lictor/internal/api/v1/historyapi"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/api/v1/operatorapi"
	"github.com/lictor/lictor/internal/api/v1/peeringapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/api/v1/reviewapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	Management         = "c0ffee00-0000-4000-8000-000000000001"
	ManagementAccessor = "c0ffee00-0000-4000-8000-000000000002"
)

// oneServer is a raft log with one server: commands are applied at once.
type oneServer struct {
	mu    sync.Mutex
	fsm   *fsm.FSM
	Index uint64
	Down  bool
}

func (s *oneServer) Propose(ctx context.Context, cmd fsm.Command) (uint64, error) {
	_, index, err := s.propose(ctx, cmd)
	return index, err
}

func (s *oneServer) ProposeWithResult(ctx context.Context, cmd fsm.WithResult) (any, uint64, error) {
	return s.propose(ctx, cmd)
}

func (s *oneServer) propose(_ context.Context, cmd fsm.Command) (any, uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Down {
		return nil, 0, errs.New(errs.Unavailable, "no quorum")
	}
	if err := s.fsm.CheckCondition(cmd); err != nil {
		return nil, 0, err
	}
	data, err := fsm.Encode(cmd)
	if err != nil {
		return nil, 0, err
	}
	s.Index++
	applied := s.fsm.Apply(&raft.Log{Index: s.Index, Data: data, AppendedAt: time.Now()}).(fsm.Applied)
	return applied.Answers[0], s.Index, applied.Errors[0]
}

// passwords is an auth method type with a name and the method's password as bearer token. The name "outsider" is not
// trusted.
type passwords struct{}

type passwordConfig struct{ Password string }

func (passwords) Name() string { return "aws-iam" }

func (passwords) Open(config map[string]any) (authmethod.Verifier, error) {
	var c passwordConfig
	if err := authmethod.DecodeConfig(config, &c); err != nil {
		return nil, err
	}
	return c, nil
}

func (c passwordConfig) Verify(_ context.Context, bearer logging.Secret) (authmethod.Identity, error) {
	name, password, _ := strings.Cut(bearer.Reveal(), ":")
	if password != c.Password {
		return authmethod.Identity{}, errs.New(errs.Denied, "Permission denied: wrong password")
	}
	if name == "outsider" {
		return authmethod.Identity{}, authmethod.WithHint(errs.New(errs.Denied, "IAM principal outsider is not trusted"), authmethod.Hint{
			Change: "let the auth method trust it", Principal: name, Session: "alice",
			Trusted: []string{"insiders"}, Config: map[string]any{"Password": "open"},
		})
	}
	return identity(name), nil
}

func (c passwordConfig) Example() authmethod.Identity { return identity(authmethod.Placeholder) }

func identity(name string) authmethod.Identity {
	return authmethod.Identity{
		Attributes: map[string]any{"entity_name": name},
		Variables:  map[string]string{"entity_name": name},
		Principal:  name, UniqueID: name, Account: "1",
	}
}

// noPages is a web UI that returns 404 for all pages.
var noPages = httpserver.UI{Path: "/ui/", Serve: func(http.Handler) http.Handler { return http.NotFoundHandler() }}

// World is an API over a real state, with a management token.
type World struct {
	T       testing.TB
	API     *Served
	Raft    *oneServer
	Log     *bytes.Buffer
	Handler http.Handler

	Saved   *savedState
	Servers *threeServers
}

// Served is the API with resources that a test can change.
type Served struct {
	httpserver.API
	routes.All
}

func (s *Served) setGossip(g *FakeGossip) {
	s.Discovery.Gossip, s.Node.Gossip, s.Cluster.Gossip = g, g, g
	s.Discovery.Catalog.Coordinates, s.Discovery.Coordinates.FromGossip = g.Coordinates, g.Coordinates
}

// The route table without handlers.
var (
	Routes         = httpserver.Public((&routes.All{}).Subjects())
	InternalRoutes = httpserver.Internal((&routes.All{}).Subjects())
)

// NewWorld returns an API with the default policy deny and a management token. change is called before the API is
// served.
func NewWorld(t testing.TB, change ...func(*Served)) *World {
	t.Helper()
	w := NewEmptyWorld(t, change...)
	w.Init(true, acl.Token{
		AccessorID: ManagementAccessor, SecretID: Management, Scope: tenancy.Default,
		CreateTime: time.Unix(1, 0).UTC(), Policies: []acl.Link{{ID: acl.GlobalManagementID}},
	})
	return w
}

// NewEmptyWorld is NewWorld without the objects that a leader creates.
func NewEmptyWorld(t testing.TB, change ...func(*Served)) *World {
	t.Helper()
	st := state.New()
	w := &World{T: t, Raft: &oneServer{fsm: fsm.New(st), Index: 10}, Log: &bytes.Buffer{}}
	resolver := &operation.Resolver{Store: st, Enabled: true, Datacenter: "dc1", NodeName: "n1"}
	b := &operation.Backend{Store: st, Raft: w.Raft, Resolver: resolver}
	verifiers := &loginapi.Verifiers{Types: []authmethod.Type{passwords{}}}
	all := &loginapi.Logins{Backend: b, Verifiers: verifiers}
	intentions := &configapi.Intentions{Backend: b}
	mesh := &FakeMesh{connections: configapi.ConnectAuthorizes{Intentions: &configapi.Intentions{Backend: b}}}
	w.API = &Served{
		API: httpserver.API{
			Resolver: resolver, Datacenter: "dc1", NodeName: "n1", UI: noPages, Log: slog.New(slog.NewTextHandler(w.Log, nil)),
		},
		All: routes.All{
			Backend: b,
			Access: aclapi.API{
				Tokens: &aclapi.Tokens{Backend: b}, Policies: &aclapi.Policies{Backend: b}, Roles: &aclapi.Roles{Backend: b},
				Templates: &aclapi.Templates{Backend: b}, Partitions: &aclapi.Partitions{Backend: b},
				Namespaces: &aclapi.Namespaces{Backend: b}, Authorizes: &aclapi.Authorizes{Backend: b}, Uses: &aclapi.Uses{Backend: b},
				Bootstraps: &aclapi.Bootstraps{Backend: b},
			},
			Logins: loginapi.API{
				AuthMethods:  &loginapi.AuthMethods{Backend: b, Verifiers: verifiers},
				BindingRules: &loginapi.BindingRules{Backend: b, Verifiers: verifiers},
				Logins:       all,
			},
			Keys: kvapi.API{
				KVs:      &kvapi.KVs{Backend: b},
				Sessions: &kvapi.Sessions{Backend: b, Renewals: &kv.Renewals{}},
				Txns:     &kvapi.Txns{Backend: b, ResultProposer: w.Raft, Catalog: &catalogapi.Catalog{Backend: b, Datacenter: "dc1"}},
			},
			Discovery: catalogapi.API{
				Catalog: &catalogapi.Catalog{Backend: b, Datacenter: "dc1"}, Coordinates: &catalogapi.Coordinates{Backend: b},
			},
			Mesh: configapi.API{Entries: &configapi.ConfigEntries{Backend: b}, Intentions: intentions, Agent: mesh,
				Observed: func(ctx context.Context) (*observed.List, error) { return w.API.Traffic.Observer.Record(ctx) }},
			CA: caapi.API{
				CARoots: &caapi.CARoots{Backend: b}, Agent: mesh,
				CAConfigs: &caapi.CAConfigs{Backend: b, Rotations: &meshca.Rotations{Signers: &meshca.Signers{Store: b.Store, Datacenter: "dc1"}}},
			},
			Proxies: proxyapi.API{Agent: mesh},
			Traffic: trafficapi.API{
				Graph: trafficapi.Graph{Intentions: intentions},
				Observer: &trafficapi.Observer{
					Graph: trafficapi.Graph{Intentions: intentions}, Collect: func(context.Context) []callstats.AgentCounts { return nil },
				},
				Calls: &trafficapi.Calls{
					History: &callstats.History{}, Node: "n1", Collector: &callstats.Collector{},
					Others:  func(context.Context, url.Values) []callstats.AgentCounts { return nil },
					Members: func() []gossip.Member { return nil }, Recorded: &callstats.Series{},
				},
			},
			Deployments: deploymentapi.API{Backend: b, History: &callstats.History{}},
			History:     historyapi.API{Backend: b, History: &historyapi.History{}},
			Peerings:    peeringapi.API{Backend: b, Datacenter: "dc1", Streams: noStreams{}},
			Attention: attentionapi.API{
				Backend: b, DeniedLogins: routes.DeniedLogins(all), AutopilotState: func() (autopilot.State, bool) { return autopilot.State{}, false }, CanRead: configapi.Reads,
				StateReport:  func() *statecheck.Report { return nil },
				Certificates: func() []clusterdiag.Certificate { return nil }, Versions: func() map[string][]string { return nil },
				ProbeServers:     func(context.Context) []clusterdiag.ServerState { return nil },
				Members:          func() []autopilot.Member { return nil },
				AcceptsPlaintext: func() bool { return false },
				PeeringStatus:    noStreams{}.Status,
				History:          &attentionapi.History{},
				Imports:          &attentionapi.ImportReports{Term: func() uint64 { return 1 }},

				CertificateFaults: func(context.Context) []attentionapi.CertificateFault { return nil },
			},
			Node: localapi.API{
				Events: newEvents(),
				Agent: localapi.Agent{
					Tokens:  localapi.NewAgentTokens(nil, nil, nil),
					Version: localapi.Version{HumanVersion: "1.2.3"},
					Self: func() localapi.Self {
						return localapi.Self{Config: localapi.SelfConfig{NodeName: "n1", Datacenter: "dc1"}}
					},
					XDS:    func() *localapi.XDS { return nil },
					Reload: func() ([]string, error) { return nil, nil },
					Leave:  func() error { return nil },
					Leader: func() string { return "127.0.0.1:8300" },
					Peers:  func() []string { return []string{"127.0.0.1:8300"} },

					Certificates:          func(context.Context) []localapi.Certificate { return nil },
					CertificateThresholds: localapi.CertificateThresholds{Critical: 7, Warning: 30},
				},
			},
		},
	}
	w.API.OwnToken = func() logging.Secret { return w.API.Node.Agent.Tokens.Get(localapi.TokenDefault) }
	w.API.OwnTokenContext = func() context.Context { return w.API.Node.Agent.Tokens.Context(localapi.TokenDefault) }
	w.API.Proxies.Proxies = &proxyfeed.Proxies{
		Backend: b, Intentions: w.API.Mesh.Intentions, Datacenter: "dc1", Catalog: w.API.Discovery.Catalog, Stale: (&operation.Changes{}).Stale,
	}
	w.API.Revocations.Backend, w.API.Revocations.Proxies = b, w.API.Proxies.Proxies
	w.API.Relay.Backend = b
	w.API.Revocations.CanSign = func(context.Context, *state.Tx) (bool, error) { return true, nil }
	w.API.Review = reviewapi.API{
		Backend: b, Recorder: &reviewapi.Recorder{Backend: b}, Settings: func() reviewapi.Settings { return reviewapi.Settings{} },
		Others: func(context.Context) []reviewapi.Server { return nil }, Members: func() []gossip.Member { return nil },
		NotEnforcing: w.API.Proxies.Proxies.NotEnforcing,
	}
	st.Observe(w.API.History.History.Observe)
	w.API.setGossip(&FakeGossip{})
	var err error
	if w.API.Node.Local, err = local.Open(local.Config{NodeName: "n1", Datacenter: "dc1", Log: w.API.Log}); err != nil {
		t.Fatal(err)
	}
	w.Saved = &savedState{Store: st, fsm: w.Raft.fsm}
	w.API.Cluster.Snapshots = &operatorapi.Snapshots{Backend: b, Node: w.Saved, TempDir: t.TempDir()}
	w.Servers = addOperator(w.API, b)
	for _, c := range change {
		c(w.API)
	}
	w.API.API.Subjects = w.API.All.Subjects()
	w.Handler = w.API.Handler()
	return w
}

// Init creates the built-in objects and the given tokens.
func (w *World) Init(bootstrapped bool, tokens ...acl.Token) {
	w.T.Helper()
	anonymous := acl.Token{AccessorID: acl.AnonymousAccessor, SecretID: acl.AnonymousSecret, Scope: tenancy.Default}
	_, err := w.Raft.Propose(context.Background(), fsm.ACLInit{
		Policies:     acl.BuiltinPolicies(),
		Tokens:       append(tokens, anonymous),
		Bootstrapped: bootstrapped,
	})
	if err != nil {
		w.T.Fatal(err)
	}
}

// Call sends a request. Headers have the format "Name: value".
func (w *World) Call(method, target, body string, headers ...string) *httptest.ResponseRecorder {
	w.T.Helper()
	req := httptest.NewRequest(method, target, strings.NewReader(body))
	if body == "" {
		req = httptest.NewRequest(method, target, nil)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	rec := httptest.NewRecorder()
	w.Handler.ServeHTTP(rec, req)
	return rec
}

const AsManagement = "X-Consul-Token: " + Management

// Must sends a request with the management token and decodes the response into v.
func (w *World) Must(method, target, body string, v any) {
	w.T.Helper()
	rec := w.Call(method, target, body, AsManagement)
	if rec.Code != http.StatusOK {
		w.T.Fatalf("%s %s: %d %s", method, target, rec.Code, rec.Body)
	}
	if v == nil {
		return
	}
	if err := json.Unmarshal(rec.Body.Bytes(), v); err != nil {
		w.T.Fatalf("%s %s: %v in %s", method, target, err, rec.Body)
	}
}

// Token creates a token with a policy, and returns the secret.
func (w *World) Token(name, rules string) string {
	w.T.Helper()
	policy, _ := json.Marshal(map[string]string{"Name": name, "Rules": rules})
	w.Must("PUT", "/v1/acl/policy", string(policy), nil)
	var t acl.Token
	w.Must("PUT", "/v1/acl/token", `{"Policies":[{"Name":"`+name+`"}]}`, &t)
	return t.SecretID.Reveal()
}

func Text(r io.Reader) string {
	b, _ := io.ReadAll(r)
	return string(b)
}
