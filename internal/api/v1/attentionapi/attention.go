// Package attentionapi lists the problems of a cluster that an operator should solve. It collects the facts, passes them to the rules
// in package clusterdiag, and runs the rounds of the tracker.
package attentionapi

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Concern lists the problems of a kind.
type Concern struct {
	Kind    string            // such as calls
	Count   int               // of all problems
	Items   []finding.Finding // the first problems, the most urgent first; each lists its effects, of any kind
	Needs   string            `json:",omitempty"` // missing permission of the caller for this list
	Unknown string            `json:",omitempty"` // why the list may be incomplete, apart from `Needs`

	Title    string            // the heading of the kind
	Cluster  bool              `json:",omitempty"` // the problems are the same in every partition
	Resolved []finding.Finding `json:",omitempty"` // the latest problems that ended in the last day
	Advice   []finding.Finding `json:",omitempty"` // the first unmeasured calls and settings without effect; no problems

	// With ?calls, the kind calls has the response of `/v1/connect/problems?effects` here, and its `Advice` is incomplete.
	Calls []finding.CallProblem `json:",omitzero"`

	list    tracker.List
	partial bool // a source has not responded, so a missing item may not be resolved
}

// maxItems is the maximum number of items per kind.
const maxItems = 50

// DeniedLogin is a denied login.
type DeniedLogin struct {
	clusterdiag.DeniedLogin
	Accepted func(context.Context) bool // reports whether the current binding rules would accept the login; nil for no
}

// DeploymentSource has the deployments of a partition, and what keeps its controllers from reading them, by ECS cluster.
type DeploymentSource interface {
	Views(tx *state.Tx, partition string) ([]deployment.View, error)
	Problems(partition string) map[string][]deployment.Problem
}

// API serves the list of problems. All fields are required, and refer to this server, which is the leader.
type API struct {
	*operation.Backend
	DeniedLogins   func(caller acl.Caller, s tenancy.Scope) []DeniedLogin // of the last hour that the caller may read, the newest first
	AutopilotState func() (autopilot.State, bool)
	Members        func() []autopilot.Member // the servers in gossip
	StateReport    func() *statecheck.Report // the last comparison of the servers' states; nil for none
	Certificates   func() []clusterdiag.Certificate
	Versions       func() map[string][]string // names of all agents, by version
	CanRead        func(caller acl.Caller, e *configentry.Entry) bool

	Findings func(ctx context.Context, caller acl.Caller, tx *state.Tx, partition string) ([]finding.Finding, error) // about calls

	Succeeding func(context.Context) map[configentry.Service]bool // services with a successful call in the last minute

	Declarations func(*state.Tx) (judge.Declarations, error) // the service-alarm entries; may be nil

	ProbeServers func(context.Context) []clusterdiag.ServerState // contacts every Raft peer; works on any server

	CertificateFaults func(context.Context) []CertificateFault // of this server and the living others; works on any server

	AcceptsPlaintext func() bool // whether the server port accepts plaintext

	PeeringStatus func(id string) (peering.Status, bool) // of the stream of a peering
	PeeringOff    bool                                   // stored peerings have no effect

	Streams         func(context.Context) (all []proxycfg.SyncStatus, complete bool) // of proxies, at all servers
	StreamEnds      func() []proxycfg.StreamEnd                                      // at this server
	OtherStreamEnds func(context.Context) []proxycfg.StreamEnd                       // at the others that respond; may be nil

	MeshCA func() *meshca.Status // see meshca.Rotations.Last; may be nil

	Backup func() recovery.Backup // nil without a bucket

	RunningTasks func(context.Context, acl.Caller, tenancy.Scope) ([]taskrole.RunningTask, error) // may be nil

	IAMFallback func() time.Time // when a login has last used a stored response of IAM, zero if not lately; may be nil

	ECSDeployments DeploymentSource // may be nil

	LoadBalancers *loadbalancer.Targets // the other servers copy them with the History

	Changes       *servicehistory.History     // the other servers copy it with the History; may be nil
	RecordChanges func(context.Context) error // updates Changes; required with it

	Imports *ImportReports
	History *History

	Survivors *Survivors // may be nil
}

// Subject returns the route.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{Routes: []httpserver.Route{
		httpserver.Get("/v1/operator/attention", httpserver.OnLeader,
			"token: any valid token is enough; findings that it may not read are omitted",
			"operator.attention", a.attention, httpserver.NoNamespace),
		httpserver.Get("/v1/operator/lasting-errors", httpserver.OnLeader, "operator:read", "operator.lasting_errors", a.lastingErrors),
		httpserver.Get("/v1/operator/quorum", httpserver.OnServer, "operator:read", "operator.quorum", a.quorum),
		httpserver.Get("/v1/operator/certificate-faults", httpserver.OnServer,
			"none: no ACL permission is needed; servers that reject each other cannot verify tokens",
			"operator.certificate_faults", a.certificateFaults, httpserver.NoNamespace),
		httpserver.Get("/v1/operator/expirations", httpserver.OnLeader,
			"token: any valid token is enough; the response lists the expiries that it may read and the permissions that it lacks",
			"operator.expirations", a.expirations, httpserver.NoNamespace),
		httpserver.Put("/v1/operator/import-status", httpserver.OnLeader, "operator:write", "operator.import_status.set",
			a.putImportStatus, httpserver.NoNamespace|httpserver.EntryBody|httpserver.NoWait),
		httpserver.Delete("/v1/operator/import-status", httpserver.OnLeader, "operator:write", "operator.import_status.delete",
			a.deleteImportStatus, httpserver.NoNamespace|httpserver.NoWait),
		httpserver.Put("/v1/operator/controller-status", httpserver.OnLeader, "acl:write", "operator.controller_status.set",
			a.putControllerStatus, httpserver.NoNamespace|httpserver.EntryBody|httpserver.NoWait),
	}, Internal: []httpserver.Route{
		httpserver.Get("/internal/attention", httpserver.Local,
			"none: no ACL permission is needed; servers call this route and apply ACLs to the result",
			"internal.attention", a.copyHistory, httpserver.FromServer),
		httpserver.Get("/internal/attention/streams", httpserver.Local,
			"none: no ACL permission is needed; servers call this route and apply ACLs to the result",
			"internal.attention.streams", a.localStreamEnds, httpserver.FromServer),
	}}
}

// attention handles GET /v1/operator/attention.
func (a *API) attention(r *httpserver.Request) (any, error) {
	return r.Answer(a.concerns(r.Context(), r.Caller, r.Scope.Partition, r.Query.Has("calls"), r.Read))
}

// Attention returns the problems of a partition that the caller may read, the most urgent kind first. Kinds without problems
// have a count of 0.
func (a *API) Attention(ctx context.Context, caller acl.Caller, partition string, r operation.Read) ([]*Concern, operation.Meta, error) {
	return a.concerns(ctx, caller, partition, false, r)
}

// concerns is Attention, which sets Concern.Calls if allCalls is true.
func (a *API) concerns(ctx context.Context, caller acl.Caller, partition string, allCalls bool, r operation.Read,
) ([]*Concern, operation.Meta, error) {
	a.CatchUp(ctx)
	var out []*Concern
	meta, err := a.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		l := a.newRequest(ctx, caller, tx, partition, a.newStreams(ctx))
		l.ws = ws
		l.allCalls = allCalls
		var err error
		if out, err = l.find(kinds); err != nil {
			return 0, err
		}
		l.complete(out)
		for _, c := range out {
			c.Resolved = l.view.Resolved(c.list, partition, c.Items, maxItems)
		}
		foldEffects(out)
		for _, c := range out {
			c.Count = len(c.Items)
			c.Items = c.Items[:min(c.Count, maxItems)]
		}
		index, err := tx.WatchTables(ws, state.TableChecks, state.TableInstances, state.TableConfigEntries, state.TableCARoots,
			state.TablePeerings, state.TableNamespaces, state.TablePartitions, state.TableSilences, state.TablePolicies, state.TableRoles)
		// Tokens are not watched: each login and renewal of a task would compute the findings again.
		return max(index, tx.LastIndex(state.TableTokens)), err
	})
	return out, meta, err
}

// request is the state of a request for one partition.
type request struct {
	*API
	ctx     context.Context //nolint:containedctx // of the one request
	caller  acl.Caller
	tx      *state.Tx
	ws      memdb.WatchSet // may be nil
	scope   tenancy.Scope  // all namespaces of the partition
	streams *streams
	facts   clusterdiag.Facts
	view    *view.View

	allCalls bool // see Concern.Calls
}

func (a *API) newRequest(ctx context.Context, caller acl.Caller, tx *state.Tx, partition string, open *streams) *request {
	return &request{
		API: a, ctx: ctx, caller: caller, tx: tx, scope: tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard}, streams: open,
		facts: clusterdiag.Facts{Now: a.Time(), Partition: partition}, view: a.viewOf(caller, tx),
	}
}

// find collects the facts for some kinds, and returns for each all findings that the caller may read, whatever their delay.
func (l *request) find(kinds []kind) ([]*Concern, error) {
	if err := l.readCatalog(); err != nil {
		return nil, err
	}
	concerns, byKind := make([]*Concern, len(kinds)), map[string]*Concern{}
	for n, k := range kinds {
		concerns[n] = &Concern{Kind: k.name, Title: k.title, Cluster: k.cluster, list: k.list(l.scope.Partition)}
		byKind[k.name] = concerns[n]
		if err := k.collect(l, concerns[n]); err != nil {
			return nil, err
		}
	}

	readable := slices.DeleteFunc(clusterdiag.Find(&l.facts), func(f finding.Finding) bool { return !l.view.Allowed(f.Required()...) })
	for _, f := range readable {
		if c := byKind[f.Code.Definition().Group]; c != nil {
			c.Items = append(c.Items, f)
		}
		if c := byKind[Settings]; c != nil && f.Code.IsAdvice() && len(c.Advice) < maxItems {
			c.Advice = append(c.Advice, f)
		}
	}
	return concerns, nil
}

// complete replaces the results of find with what the view lists for them.
func (l *request) complete(concerns []*Concern) {
	found := tracker.Findings{}
	for _, c := range concerns {
		found[c.list] = c.Items
	}
	current := l.view.Current(found)
	for _, c := range concerns {
		c.Items = slices.DeleteFunc(current[c.list], func(f finding.Finding) bool {
			return c.Kind == Calls && !f.InPartition(l.scope.Partition)
		})
	}
}

// CompleteCalls returns what the view lists for a caller's findings about calls. It works on any server.
func (a *API) CompleteCalls(caller acl.Caller, tx *state.Tx, found []finding.Finding) []finding.Finding {
	return a.viewOf(caller, tx).Calls(found)
}
