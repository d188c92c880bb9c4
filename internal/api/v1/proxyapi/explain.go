package proxyapi

import (
	"cmp"
	"context"
	"maps"
	"sync"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Explain requests the route of an HTTP request or connection between two services, with the reasons.
type Explain struct {
	Source, Destination configentry.Service
	Request             configentry.Request // as the source sends it
	JWT                 bool                // assume a valid token for every JWT requirement
	operation.Read

	anyPath bool // the path is only a default
}

// Explanation is the answer.
type Explanation struct {
	Source, Destination string // the calling and the called service
	Protocol            string // of the destination

	Result  Result       // `good` only if all stages are
	Code    finding.Code `json:",omitempty"` // of the finding that decides the result
	Arrives bool         // the result is `good`, or unknown only because a proxy has not been started; see `Measured` for proof
	Unknown bool         `json:",omitempty"` // the result is unknown for any other reason
	Reason  string       // why
	Change  string       `json:",omitempty"` // the changes that would let the request arrive, separated by semicolons
	Stages  []Stage      // in the order in which the request passes them

	Measured *Measured        `json:",omitempty"` // the calls of the last minute
	Changes  []finding.Change `json:",omitempty"` // the last changes of both ends, if their calls have a problem
	Bypass   *Bypass          `json:",omitempty"` // the source has no proxy

	Statuses      []requesttable.StatusRow `json:",omitempty"` // of all requests to the destination in the last minute
	StatusesNotes []string                 `json:",omitempty"` // what `Statuses` lacks, in sentences

	Missing *tasknames.Advice `json:",omitempty"` // what the source lacks to have an address for the destination

	ByPeople     bool               `json:",omitempty"` // the source is a name in call_as; people's proxies report no calls
	Unregistered []string           `json:",omitempty"` // source or destination without an instance of this name
	SameName     []string           `json:",omitempty"` // services with the name of an unregistered one, in other namespaces and partitions
	Routes       []RouteExplanation // of the service-router, up to the matching route
	Ends         []SplitExplanation // possible destinations
	Order        []CallOrder        // instances in the order in which calls reach them

	Problems  []finding.CallProblem `json:",omitempty"` // of such calls, and of the tasks and gateways on their path
	Advice    []finding.Finding     `json:",omitempty"` // settings without effect on the path, and calls that are not measured
	Upstreams []callstats.Listener  `json:",omitempty"` // the addresses at which the source calls its upstreams

	lacksAddress bool // also if no advice for it is safe, so that Missing is nil
	predatesName bool // see arrival.World.PredatesName
}

// RouteExplanation is the result of matching the request with a route.
type RouteExplanation struct {
	Route   int    // index in the service-router; the index after the last route is the destination itself
	Matches bool   // the request matches the route
	Why     string `json:",omitempty"` // reason for a mismatch
	To      string `json:",omitempty"` // service and subset of the route
	Path    string `json:",omitempty"` // what the PrefixRewrite of the matching route makes of the path
}

// SplitExplanation is a branch of a traffic split.
type SplitExplanation struct {
	Share   float32             // in percent
	Targets []TargetExplanation // the first with a healthy instance gets the request
}

// TargetExplanation has the instances of a target and the decision of the target's intentions.
type TargetExplanation struct {
	ID        string                       // in the discovery chain
	Service   string                       // the target service
	Subset    string                       `json:",omitempty"` // the target's subset
	Filter    string                       `json:",omitempty"` // of the subset
	Instances []proxycfg.Endpoint          // of the target
	Hidden    bool                         `json:",omitempty"` // the token may not read all instances
	Serves    bool                         // receives the request
	Allowed   bool                         // the intentions allow the request
	Audit     bool                         `json:",omitempty"` // the target is in audit mode
	WouldDeny bool                         `json:",omitempty"` // allowed only because of that
	Unknown   bool                         `json:",omitempty"` // the token may not read the intentions
	Reason    string                       // why they allow or deny it
	Tokens    []configentry.JWTRequirement `json:",omitempty"` // required JSON web tokens, all of them
	Change    string                       `json:",omitempty"` // the change that would allow the request
	Path      string                       `json:",omitempty"` // the path and query that the application receives
	Status    int                          `json:",omitempty"` // with which the target's proxy rejects the request

	service  configentry.Service
	target   *discoverychain.Target
	protocol string
	request  request               // as the last stage has passed it on
	gateways []configentry.Service // on the way to it
	remote   *finding.Finding      // for a target outside this cluster, what is known about it
	stages   []Stage               // those after its selection
}

// Explain follows a request with the configuration of the source's proxy and the intentions of the destination, and adds what the
// proxies report. It needs service:read on both services, and intention:read on all possible targets.
func (a *API) Explain(ctx context.Context, caller acl.Caller, req Explain) (*Explanation, operation.Meta, error) {
	var x *explainer
	meta, err := a.Proxies.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (_ uint64, err error) {
		for _, s := range []configentry.Service{req.Destination, req.Source} {
			if s.Peer != "" {
				continue
			}
			if err := caller.Require(s.Scope, acl.ServiceRead, s.Name); err != nil {
				return 0, err
			}
		}
		x = &explainer{Proxies: a.Proxies, Explain: &req, tx: tx, ws: ws, caller: caller}
		x.sockets = sync.OnceValues(func() ([]observed.Sockets, error) {
			if a.Sockets == nil {
				return nil, nil
			}
			return a.Sockets(ctx)
		})
		x.readWorld = a.ReadWorld
		if x.view, err = a.Proxies.NewView(caller, tx, ws); err != nil {
			return 0, err
		}
		if err := x.explain(); err != nil {
			return 0, err
		}
		if err := x.checkVersions(); err != nil {
			return 0, err
		}
		// The problems and the advice also depend on services that the request does not reach.
		return tx.WatchTables(ws, state.TableConfigEntries, state.TableCARoots, state.TableNodes, state.TableInstances, state.TableChecks,
			state.TableNamespaces, state.TablePartitions, state.TablePeerings, state.TableImports, state.TableSilences)
	})
	if err == nil && a.Observed != nil {
		err = a.addObservations(ctx, x)
	}
	if err != nil {
		return nil, meta, err
	}
	x.out.decide()
	a.addStatuses(ctx, x)
	return x.out, meta, nil
}

// explainer follows one request through one state.
type explainer struct {
	*proxyfeed.Proxies
	*Explain
	tx     *state.Tx
	ws     memdb.WatchSet
	caller acl.Caller
	view   *proxyfeed.View // of the proxy that the request passes
	mode   string          // of mesh gateways, for the source's upstream
	called *proxycfg.Upstream
	out    *Explanation

	sockets   func() ([]observed.Sockets, error) // of all services
	readWorld configapi.ReadWorld

	older       []string // the proxies that are assumed to run an Envoy before 1.40
	differences []string // what such an Envoy would do differently with the request

	// What the stages pass on to each other.
	request  request                      // as the discovery chain matches it
	hasPath  bool                         // a route of a gateway has given the request its path
	passage  passage                      // of the gateway or router
	branches []discoverychain.Destination // of the splitter
}

// explain sets x.out to what follows from the configuration and the catalog.
func (x *explainer) explain() (err error) {
	if x.Destination.Peer != "" {
		return x.explainToPeer()
	}
	if err := x.start(); err != nil {
		return err
	}
	if err := x.runStages(); err != nil {
		return err
	}
	if x.out.Order, err = x.order(); err != nil {
		return err
	}
	return x.findUnregistered()
}

// start prepares x for the stages of a request to a destination in this cluster.
func (x *explainer) start() (err error) {
	if x.called, err = x.destination(); err != nil {
		return err
	}
	x.out = &Explanation{Source: x.Source.String(), Destination: x.Destination.String(), Protocol: x.called.Protocol}
	x.out.Routes = []RouteExplanation{}
	if x.Source.Peer != "" {
		x.out.Source += " of peer " + x.Source.Peer
	}
	x.request = newRequest(x.Request, x.called.Protocol)
	x.out.ByPeople, err = x.tx.IsCallName(x.Source)
	return err
}

// problem returns a finding about the request. The placeholders {source} and {service} are its two ends.
func (e *Explain) problem(code finding.Code, values finding.Values) *finding.Finding {
	all := finding.Values{"source": e.Source, "service": e.Destination}
	maps.Copy(all, values)
	f := finding.New(code, finding.OfService(e.Destination), all)
	f.Source = e.Source
	return &f
}

func (x *explainer) isDestination(s configentry.Service) bool { return sameService(s, x.Destination) }

func sameService(a, b configentry.Service) bool {
	return a.Scope == b.Scope && a.Peer == b.Peer && tenancy.SameName(a.Name, b.Name)
}

// destination returns the destination as an upstream of the source's proxy, always with a discovery chain.
func (x *explainer) destination() (*proxycfg.Upstream, error) {
	if x.Source.Peer != "" {
		return x.exported()
	}
	upstream, err := x.upstream()
	if err != nil {
		return nil, err
	}
	x.mode = upstream.MeshGateway.Mode
	u, err := x.view.Upstream(upstream, x.Source.Scope)
	if err != nil {
		return nil, err
	}
	return &u, x.view.CompleteChain(&u, x.Destination)
}

// upstream returns the settings that config entries give to the source's calls to the destination.
func (x *explainer) upstream() (*catalog.Upstream, error) {
	to, from := x.Destination, x.Source.Scope
	x.view.Partition = from.Partition
	source, err := proxycfg.WithDefaults(catalog.Service{Kind: catalog.KindConnectProxy, Scope: from, Proxy: catalog.Proxy{
		DestinationServiceName: x.Source.Name,
		Upstreams:              []catalog.Upstream{{DestinationName: to.Name, DestinationNamespace: to.Namespace, DestinationPartition: to.Partition}},
	}}, x.view.Entry, x.view.MayRead)
	if err != nil {
		return nil, err
	}
	u := &source.Proxy.Upstreams[0]
	u.MeshGateway.Mode = cmp.Or(u.MeshGateway.Mode, source.Proxy.MeshGateway.Mode)
	return u, nil
}
