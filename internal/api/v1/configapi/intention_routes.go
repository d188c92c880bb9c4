package configapi

import (
	"cmp"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (a *API) intentionRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/connect/intentions", httpserver.OnServer, "intention:read", "intention.list", a.intentionList, httpserver.AnyNamespace),
		httpserver.Post("/v1/connect/intentions", httpserver.OnLeader, "intention:write", "intention.create", a.intentionCreate).
			Ignoring(ignoredOfIntention),
		httpserver.Get("/v1/connect/intentions/exact", httpserver.OnServer, "intention:read", "intention.read", a.intentionGet),
		httpserver.Put("/v1/connect/intentions/exact", httpserver.OnLeader, "intention:write", "intention.write", a.intentionPut).
			Ignoring(ignoredOfIntention, ignoredByName),
		httpserver.Delete("/v1/connect/intentions/exact", httpserver.OnLeader, "intention:write", "intention.delete", a.intentionDelete),
		httpserver.Get("/v1/connect/intentions/match", httpserver.OnServer, "intention:read", "intention.match", a.intentionMatch, httpserver.RefreshedCache),
		httpserver.Get("/v1/connect/intentions/check", httpserver.OnServer, "service:read", "intention.check", a.intentionCheck),
		httpserver.Get("/v1/connect/intentions/mode", httpserver.OnServer, "intention:read", "intention.mode.list", a.intentionModes,
			httpserver.AnyNamespace),
		httpserver.Put("/v1/connect/intentions/mode", httpserver.OnLeader, "intention:write", "intention.mode.write", a.intentionSetMode),
		httpserver.Get("/v1/connect/intentions/denials", httpserver.OnServer, "intention:read", "intention.denials", a.intentionDenials),
		httpserver.Get("/v1/connect/intentions/default-deny", httpserver.OnServer, "intention:read", "intention.default_deny",
			a.intentionDefaultDeny, httpserver.AnyNamespace),
		httpserver.Get("/v1/connect/intentions/{intention}", httpserver.OnServer, "intention:read", "intention.read", a.intentionByID),
		httpserver.Put("/v1/connect/intentions/{intention}", httpserver.OnLeader, "intention:write", "intention.update", a.intentionUpdate).
			Ignoring(ignoredOfIntention, httpserver.Fields("", "ID")),
		httpserver.Delete("/v1/connect/intentions/{intention}", httpserver.OnLeader, "intention:write", "intention.delete", a.intentionDeleteByID),
	}
}

// maxNames is how many services may be matched at once.
const maxNames = 100

var errNoIntention = errs.New(errs.NotFound, "Intention not found")

// intentionBody is an intention in a request. Read-only and obsolete fields are accepted and ignored.
type intentionBody struct {
	ID                                                   string
	Description                                          string
	SourceNS, SourceName, SourcePartition, SourcePeer    string
	SourceSamenessGroup                                  string
	DestinationNS, DestinationName, DestinationPartition string
	SourceType                                           string
	Action                                               configentry.Action
	Permissions                                          []configentry.Permission
	JWT                                                  *configentry.JWTRequirement
	DefaultAddr                                          string
	DefaultPort                                          int
	Meta                                                 map[string]string
	Precedence                                           int
	CreatedAt, UpdatedAt                                 time.Time
	Hash                                                 []byte
	CreateIndex, ModifyIndex                             uint64
}

var (
	ignoredOfIntention = httpserver.Indexes("", "Hash", "CreatedAt", "UpdatedAt", "Precedence", "DefaultAddr", "DefaultPort")
	// A write by name takes the source and the destination from the query.
	ignoredByName = httpserver.Fields("", "ID", "SourceName", "SourceNS", "DestinationName", "DestinationNS", "DestinationPartition")
)

// decodeIntention reads the body.
func decodeIntention(r *httpserver.Request) (intentionBody, error) {
	var b intentionBody
	if err := r.DecodeAnyCase("Failed to decode request body", &b); err != nil {
		return b, err
	}
	if b.SourceType != "" && b.SourceType != configentry.SourceConsul {
		return b, errs.Errorf(errs.Invalid, "unsupported SourceType: %q; use consul", b.SourceType)
	}
	if b.JWT != nil {
		return b, errs.New(errs.Invalid,
			"JWT applies to all intentions of the destination and cannot be set here: "+
				"omit the field, or change it in the service-intentions entry")
	}
	return b, nil
}

// source returns the source entry for the callers in at, with the body's action, permissions and description.
func (b *intentionBody) source(at configentry.Service) configentry.Source {
	if b.SourceSamenessGroup != "" && b.SourcePartition == "" {
		at.Partition = "" // the group has the partitions
	}
	return configentry.Source{
		Name: at.Name, Namespace: at.Namespace, Partition: at.Partition, Peer: at.Peer, SamenessGroup: b.SourceSamenessGroup,
		Action: b.Action, Permissions: b.Permissions, Description: b.Description, Type: configentry.SourceConsul,
	}
}

// pairOf returns the source and destination in the body; missing scopes are those of the request.
func pairOf(r *httpserver.Request, b *intentionBody) (source, destination configentry.Service, err error) {
	if source, err = EndOf(r, b.SourcePartition, b.SourceNS, b.SourceName); err != nil {
		return source, destination, err
	}
	if source.Peer = b.SourcePeer; source.Peer != "" {
		if b.SourcePartition != "" {
			return source, destination, errs.New(errs.Invalid, "SourcePeer and SourcePartition cannot both be set")
		}
		source.Partition = ""
	}
	destination, err = EndOf(r, b.DestinationPartition, b.DestinationNS, b.DestinationName)
	return source, destination, err
}

// EndOf returns a service and completes its scope. With another partition, the request's namespace is ignored.
func EndOf(r *httpserver.Request, partition, namespace, name string) (configentry.Service, error) {
	s := tenancy.Scope{Partition: cmp.Or(partition, r.Scope.Partition), Namespace: namespace}
	if namespace == "" && strings.EqualFold(s.Partition, r.Scope.Partition) {
		s.Namespace = r.Scope.Namespace
	}
	scope, err := tenancy.ParseWildcard(s.Partition, s.Namespace)
	return configentry.Service{Name: name, Scope: scope}, err
}

// EndIn returns the service in a query parameter: name, namespace/name or partition/namespace/name.
func EndIn(r *httpserver.Request, parameter, text string) (configentry.Service, error) {
	if text == "" {
		return configentry.Service{}, errs.Errorf(errs.Invalid, "required query parameter '%s' not set", parameter)
	}
	switch parts := strings.Split(text, "/"); len(parts) {
	case 1:
		return EndOf(r, "", "", parts[0])
	case 2:
		return EndOf(r, "", parts[0], parts[1])
	case 3:
		return EndOf(r, parts[0], parts[1], parts[2])
	}
	return configentry.Service{}, errs.Errorf(errs.Invalid,
		"query parameter '%s' has too many slashes: use NAME, NAMESPACE/NAME or PARTITION/NAMESPACE/NAME", parameter)
}

// endWithOrigin is EndIn for a service that may be of a peer or a sameness group, see intention.CutOrigin. It has the
// partition of the request then.
func endWithOrigin(r *httpserver.Request, parameter, text string) (s configentry.Service, group string, err error) {
	origin, text := intention.CutOrigin(text)
	if origin != (intention.Origin{}) && strings.Count(text, "/") > 1 {
		return s, "", errs.Errorf(errs.Invalid,
			"query parameter '%s' cannot name a partition together with a peer or a sameness group: remove the partition", parameter)
	}
	s, err = EndIn(r, parameter, text)
	s.Peer = origin.Peer
	return s, origin.Group, err
}

// ServiceIn is EndIn for a service that may be of a peer, as in peer:west/web. Its partition is the one with the peering.
func ServiceIn(r *httpserver.Request, parameter, text string) (configentry.Service, error) {
	s, group, err := endWithOrigin(r, parameter, text)
	if err == nil && group != "" {
		err = errs.Errorf(errs.Invalid, "query parameter '%s' cannot name a sameness group: name one of its partitions or peers", parameter)
	}
	return s, err
}

// Caller returns the source in the query. With source-peer it is in another cluster, and has no partition.
func Caller(r *httpserver.Request) (configentry.Service, error) {
	s, err := ServiceIn(r, "source", r.Query.Get("source"))
	return withSourcePeer(r, s), err
}

func withSourcePeer(r *httpserver.Request, s configentry.Service) configentry.Service {
	if s.Peer = cmp.Or(s.Peer, tenancy.Fold(r.Query.Get("source-peer"))); s.Peer != "" {
		s.Partition = ""
	}
	return s
}

// ExactPair returns the intention that the query selects. The published client has the long name for the sameness group.
func ExactPair(r *httpserver.Request) (IntentionRead, error) {
	source, group, err := endWithOrigin(r, "source", r.Query.Get("source"))
	if err != nil {
		return IntentionRead{}, err
	}
	destination, err := EndIn(r, "destination", r.Query.Get("destination"))
	return IntentionRead{
		Source: withSourcePeer(r, source), Destination: destination, Read: r.Read,
		SamenessGroup: cmp.Or(group, r.Query.Get("sg"), r.Query.Get("sameness-group")),
	}, err
}

// intentionList handles GET /v1/connect/intentions.
func (a *API) intentionList(r *httpserver.Request) (any, error) {
	list, meta, err := a.Intentions.List(r.Context(), r.Caller, IntentionList{Scope: r.Scope, Filter: r.Query.Get("filter"), Read: r.Read})
	return r.Answer(list, meta, err)
}

// intentionCreate handles POST /v1/connect/intentions.
func (a *API) intentionCreate(r *httpserver.Request) (any, error) {
	b, err := decodeIntention(r)
	if err != nil {
		return nil, err
	}
	if b.ID != "" && !r.Query.Has(operation.KeepID) {
		return nil, errs.New(errs.Invalid, "ID must be empty when creating a new intention")
	}
	from, to, err := pairOf(r, &b)
	if err != nil {
		return nil, err
	}
	s := b.source(from)
	s.LegacyMeta = b.Meta
	if r.Query.Has(operation.KeepID) {
		id, err := a.Intentions.Import(r.Context(), r.Caller, to, s, b.ID)
		return struct{ ID string }{id}, err
	}
	var id string
	err = a.writeIntention(r, to, &s, func() (err error) {
		id, err = a.Intentions.Create(r.Context(), r.Caller, to, s)
		return err
	})
	return struct{ ID string }{id}, err
}

// intentionGet handles GET /v1/connect/intentions/exact.
func (a *API) intentionGet(r *httpserver.Request) (any, error) {
	req, err := ExactPair(r)
	if err != nil {
		return nil, err
	}
	i, meta, err := a.Intentions.Get(r.Context(), r.Caller, req)
	return showIntention(r, i, meta, err)
}

// showIntention returns an intention, or 404.
func showIntention(r *httpserver.Request, i *intention.Intention, m operation.Meta, err error) (any, error) {
	if err == nil && i == nil {
		r.Meta = &m
		return nil, errNoIntention
	}
	return r.Answer(i, m, err)
}

// intentionPut handles PUT /v1/connect/intentions/exact. Source and destination are those of the query; the body's are
// ignored.
func (a *API) intentionPut(r *httpserver.Request) (any, error) {
	req, err := ExactPair(r)
	if err != nil {
		return nil, err
	}
	b, err := decodeIntention(r)
	if err != nil {
		return nil, err
	}
	switch {
	case len(b.Meta) > 0:
		return nil, errs.New(errs.Invalid, "Meta must not be specified: set it in the service-intentions config entry instead")
	case b.SourcePeer != "":
		req.Source.Peer, req.Source.Partition = b.SourcePeer, ""
	}
	b.SourceSamenessGroup = cmp.Or(b.SourceSamenessGroup, req.SamenessGroup)
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	s := b.source(req.Source)
	if err := a.writeIntention(r, req.Destination, &s, func() error {
		return a.Intentions.Put(r.Context(), r.Caller, req.Destination, s, cas)
	}); err != nil {
		return nil, err
	}
	a.warnOfProxies(r, configentry.KindServiceIntentions, req.Destination)
	return true, nil
}

// intentionDelete handles DELETE /v1/connect/intentions/exact.
func (a *API) intentionDelete(r *httpserver.Request) (any, error) {
	req, err := ExactPair(r)
	if err != nil {
		return nil, err
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return true, a.writeIntention(r, req.Destination, nil, func() error {
		return a.Intentions.Delete(r.Context(), r.Caller, req.Source, req.Destination, req.SamenessGroup, cas)
	})
}

// intentionMatch handles GET /v1/connect/intentions/match.
func (a *API) intentionMatch(r *httpserver.Request) (any, error) {
	req := IntentionMatch{By: intention.By(r.Query.Get("by")), Read: r.Read}
	names := r.Query["name"]
	switch {
	case req.By == "":
		return nil, errs.New(errs.Invalid, "required query parameter 'by' not set")
	case req.By != intention.BySource && req.By != intention.ByDestination:
		return nil, errs.New(errs.Invalid, "'by' parameter must be one of 'source' or 'destination'")
	case len(names) == 0:
		return nil, errs.New(errs.Invalid, "required query parameter 'name' not set")
	case len(names) > maxNames:
		return nil, errs.Errorf(errs.Invalid, "too many 'name' query parameters: the limit is %d per request", maxNames)
	}
	parse := EndIn
	if req.By == intention.BySource {
		parse = ServiceIn
	}
	for _, name := range names {
		s, err := parse(r, "name", name)
		if err != nil {
			return nil, err
		}
		req.Services = append(req.Services, s)
	}
	lists, meta, err := a.Intentions.Match(r.Context(), r.Caller, req)
	r.Reply.Set("X-Consul-Default-Acl-Policy", string(a.defaultIntention())) // the decision for connections without an intention
	byName := map[string][]intention.Intention{}
	for i := range lists {
		byName[names[i]] = lists[i]
	}
	return httpserver.CatalogAnswer(r, byName, meta, err)
}

// defaultIntention returns the action for connections without an intention.
func (a *API) defaultIntention() configentry.Action {
	if a.Intentions.DefaultAllow() {
		return configentry.Allow
	}
	return configentry.Deny
}

// intentionCheck handles GET /v1/connect/intentions/check.
func (a *API) intentionCheck(r *httpserver.Request) (any, error) {
	from, err := Caller(r)
	if err != nil {
		return nil, err
	}
	to, err := EndIn(r, "destination", r.Query.Get("destination"))
	if err != nil {
		return nil, err
	}
	if kind := r.Query.Get("source-type"); kind != "" && kind != configentry.SourceConsul {
		return nil, errs.Errorf(errs.Invalid, "unsupported SourceType: %q; use consul", kind)
	}
	d, meta, err := a.Intentions.Check(r.Context(), r.Caller, IntentionRead{Source: from, Destination: to, Read: r.Read})
	return r.Answer(struct {
		Allowed          bool
		Audit, WouldDeny bool `json:",omitempty"`
	}{d.Allowed, d.Audit, d.WouldDeny}, meta, err)
}

// intentionByID handles GET /v1/connect/intentions/:id.
func (a *API) intentionByID(r *httpserver.Request) (any, error) {
	i, meta, err := a.Intentions.ByID(r.Context(), r.Caller, r.PathValue("intention"), r.Read)
	return showIntention(r, i, meta, err)
}

// intentionUpdate handles PUT /v1/connect/intentions/:id.
func (a *API) intentionUpdate(r *httpserver.Request) (any, error) {
	b, err := decodeIntention(r)
	if err != nil {
		return nil, err
	}
	from, to, err := pairOf(r, &b)
	if err != nil {
		return nil, err
	}
	s := b.source(from)
	s.LegacyMeta = b.Meta
	id := r.PathValue("intention")
	return struct{ ID string }{id}, a.writeIntention(r, to, &s, func() error { return a.Intentions.Update(r.Context(), r.Caller, id, to, s) })
}

// intentionDeleteByID handles DELETE /v1/connect/intentions/:id.
func (a *API) intentionDeleteByID(r *httpserver.Request) (any, error) {
	id, before := r.PathValue("intention"), a.Intentions.Store.Read()
	if err := a.Intentions.DeleteByID(r.Context(), r.Caller, id); err != nil {
		return nil, err
	}
	entry, source, err := before.IntentionByID(nil, strings.ToLower(id))
	if source != nil {
		a.warnOfChange(r, before, entry.Kind, entry.Destination())
		warnOfOwner(r, before, entry.Destination())
	}
	return true, err
}
