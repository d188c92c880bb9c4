package kvapi

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (a *API) sessionRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/session/create", httpserver.OnLeader, "session:write", "session.create", a.sessionCreate, httpserver.FromNode).
			Ignoring(httpserver.Indexes("", "ID")),
		httpserver.Put("/v1/session/destroy/{session}", httpserver.OnLeader, "session:write", "session.destroy", a.sessionDestroy),
		httpserver.Put("/v1/session/renew/{session}", httpserver.OnLeader, "session:write", "session.renew",
			a.sessionRenew, httpserver.NoWait),
		httpserver.Get("/v1/session/info/{session}", httpserver.OnServer, "session:read", "session.read", a.sessionRead),
		httpserver.Get("/v1/session/node/{node}", httpserver.OnServer, "session:read", "session.list", a.sessionRead, httpserver.AnyNamespace),
		httpserver.Get("/v1/session/list", httpserver.OnServer, "session:read", "session.list", a.sessionRead, httpserver.AnyNamespace),
	}
}

// sessionBody is a session in a request. Read-only fields are accepted and ignored.
type sessionBody struct {
	ID            string
	Name          string
	Node          string
	LockDelay     *lockDelay
	Behavior      string
	TTL           string
	Checks        []string // the older name of NodeChecks
	NodeChecks    []string
	ServiceChecks []kv.ServiceCheck
	Datacenter    string
	tenancy.Scope
	CreateIndex uint64
	ModifyIndex uint64
}

// lockDelay is a duration as text, or a number: of seconds below 1000, else of nanoseconds.
type lockDelay time.Duration

// UnmarshalJSON implements json.Unmarshaler.
func (d *lockDelay) UnmarshalJSON(data []byte) error {
	n, err := strconv.ParseInt(string(data), 10, 64)
	if err != nil {
		return json.Unmarshal(data, (*jsontype.OptionalDuration)(d))
	}
	if *d = lockDelay(n); n < 1000 {
		*d *= lockDelay(time.Second)
	}
	return nil
}

// session returns the session in the body. Without any check, the session depends on serfHealth.
func (b *sessionBody) session(defaultNode string) kv.Session {
	s := kv.Session{
		Name: b.Name, Node: cmp.Or(b.Node, defaultNode), LockDelay: kv.DefaultLockDelay, Behavior: b.Behavior, TTL: b.TTL,
		NodeChecks: slices.Concat(b.NodeChecks, b.Checks), ServiceChecks: b.ServiceChecks, Scope: b.Scope,
	}
	if b.LockDelay != nil {
		s.LockDelay = time.Duration(*b.LockDelay)
	}
	if b.NodeChecks == nil && b.Checks == nil {
		s.NodeChecks = []string{catalog.SerfHealth}
	}
	return s
}

// sessionCreate handles PUT /v1/session/create. The body may be missing.
func (a *API) sessionCreate(r *httpserver.Request) (any, error) {
	var body sessionBody
	if err := r.DecodeOptional(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	if err := r.CheckDatacenter(body.Datacenter); err != nil {
		return nil, err
	}
	if err := r.BodyScope(&body.Scope); err != nil {
		return nil, err
	}
	s, err := a.Sessions.Create(r.Context(), r.Caller, body.session(r.ReceivingNode()))
	if err != nil {
		return nil, err
	}
	return struct{ ID string }{s.ID}, nil
}

// sessionDestroy handles PUT /v1/session/destroy/:id.
func (a *API) sessionDestroy(r *httpserver.Request) (any, error) {
	return true, a.Sessions.Destroy(r.Context(), r.Caller, r.Scope, r.PathValue("session"))
}

// sessionRenew handles PUT /v1/session/renew/:id.
func (a *API) sessionRenew(r *httpserver.Request) (any, error) {
	s, err := a.Sessions.Renew(r.Context(), r.Caller, r.Scope, r.PathValue("session"))
	if err != nil {
		return nil, err
	}
	return newSessionList([]*kv.Session{s}), nil
}

// sessionRead handles GET /v1/session/info/:id, /v1/session/node/:node and /v1/session/list.
func (a *API) sessionRead(r *httpserver.Request) (any, error) {
	list, meta, err := a.Sessions.Read(r.Context(), r.Caller, SessionRead{
		Scope: r.Scope, ID: r.PathValue("session"), Node: r.PathValue("node"), Read: r.Read,
	})
	return r.Answer(newSessionList(list), meta, err)
}

// sessionView is a session in the API's form.
type sessionView struct {
	ID            string
	Name          string
	Node          string
	LockDelay     time.Duration // nanoseconds
	Behavior      string
	TTL           string
	NodeChecks    []string
	ServiceChecks []kv.ServiceCheck
	Namespace     string `json:",omitempty"` // unless default, as the next
	Partition     string `json:",omitempty"`
	CreateIndex   uint64
	ModifyIndex   uint64
}

func newSessionList(list []*kv.Session) []sessionView {
	out := make([]sessionView, len(list))
	for i, s := range list {
		out[i] = sessionView{
			ID: s.ID, Name: s.Name, Node: s.Node, LockDelay: s.LockDelay, Behavior: s.Behavior, TTL: s.TTL,
			NodeChecks: append([]string{}, s.NodeChecks...), ServiceChecks: s.ServiceChecks,
			Namespace: tenancy.OmitDefault(s.Namespace), Partition: tenancy.OmitDefault(s.Partition),
			CreateIndex: s.CreateIndex, ModifyIndex: s.ModifyIndex,
		}
	}
	return out
}
