package localapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	checks "github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (a *API) agentServiceRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/agent/services", httpserver.Local, "service:read", "agent.services", a.agentServices, httpserver.LocalNamespace|httpserver.AnyNamespace|httpserver.LocalRead),
		httpserver.Get("/v1/agent/service/{agent_service...}", httpserver.Local, "service:read", "agent.service", a.agentService, httpserver.LocalNamespace|httpserver.LocalRead),
		httpserver.Put("/v1/agent/service/register", httpserver.Local, "service:write", "agent.service.register", a.agentServiceRegister,
			httpserver.LocalNamespace).
			Ignoring(httpserver.Fields("", "Token", "Check.Shell", "Checks.Shell")),
		httpserver.Put("/v1/agent/service/deregister/{agent_service...}", httpserver.Local, "service:write", "agent.service.deregister", a.agentServiceDeregister, httpserver.LocalNamespace),
		httpserver.Put("/v1/agent/service/maintenance/{agent_service...}", httpserver.Local, "service:write", "agent.service.maintenance", a.agentServiceMaintenance, httpserver.LocalNamespace),
		httpserver.Put("/v1/agent/maintenance", httpserver.Local, "node:write", "agent.maintenance", a.agentMaintenance, httpserver.NoPartition),
	}
}

// agentService is a service in the form of the agent API.
type agentService struct {
	Kind              catalog.Kind `json:",omitempty"`
	ID                string
	Service           string
	Tags              []string
	Meta              map[string]string
	Port              int
	Ports             []catalog.ServicePort `json:",omitempty"`
	Address           string
	SocketPath        string                            `json:",omitempty"`
	TaggedAddresses   map[string]catalog.ServiceAddress `json:",omitempty"`
	Weights           catalog.Weights
	EnableTagOverride bool
	Proxy             *catalog.Proxy    `json:",omitempty"` // of proxies and gateways
	Connect           *catalog.Connect  `json:",omitempty"` // of native services
	Locality          *catalog.Locality `json:",omitempty"`
	Namespace         string            `json:",omitempty"` // "" is default
	Partition         string            `json:",omitempty"` // "" is default
	Datacenter        string
	ContentHash       string `json:",omitempty"`
}

func newAgentService(r *httpserver.Request, i *catalog.Service) *agentService {
	out := &agentService{
		Kind: i.Kind, ID: i.ID, Service: i.Service, Tags: i.Tags, Meta: i.Meta, Port: i.Port, Ports: i.Ports, Address: i.Address,
		SocketPath: i.SocketPath, TaggedAddresses: i.TaggedAddresses, Weights: i.Weights, EnableTagOverride: i.EnableTagOverride,
		Locality: i.Locality, Namespace: tenancy.OmitDefault(i.Namespace), Partition: tenancy.OmitDefault(i.Partition), Datacenter: r.API.Datacenter,
	}
	if i.Kind != catalog.KindTypical {
		out.Proxy = &i.Proxy
	}
	if i.Connect.Native {
		out.Connect = &i.Connect
	}
	return out
}

// agentServices handles GET /v1/agent/services.
func (a *API) agentServices(r *httpserver.Request) (any, error) {
	expression, err := r.Filter(catalog.Service{})
	if err != nil {
		return nil, err
	}
	return a.onHash(r, func() (any, error) {
		out := map[string]*agentService{}
		for _, i := range a.Local.Services(r.Caller, r.Scope) {
			if expression.Match(i) {
				out[localName(r, i.Scope, i.ID)] = newAgentService(r, &i)
			}
		}
		return out, expression.Err()
	})
}

// localName returns the key of an object in a map of this agent's objects: the ID, with the namespace as prefix in a
// map of all namespaces. The default namespace is omitted unless an ID with a slash could be confused with another
// namespace.
func localName(r *httpserver.Request, s tenancy.Scope, id string) string {
	if r.Scope.Namespace == tenancy.Wildcard && (s.Namespace != tenancy.DefaultName || strings.Contains(id, "/")) {
		return s.Namespace + "/" + id
	}
	return id
}

// agentService handles GET /v1/agent/service/:service_id.
func (a *API) agentService(r *httpserver.Request) (any, error) {
	return a.onHash(r, func() (any, error) {
		i, err := a.Local.Service(r.Caller, r.Scope, r.PathValue("agent_service"))
		if err != nil {
			return nil, err
		}
		if xds := a.Agent.XDS(); xds != nil {
			for header, port := range map[string]int{GRPCPort: xds.Ports.Plaintext, GRPCTLSPort: xds.Ports.TLS} {
				if port > 0 {
					r.Reply.Set(header, strconv.Itoa(port))
				}
			}
		}
		out := newAgentService(r, &i)
		out.ContentHash, err = contentHash(out)
		return out, err
	})
}

// agentServiceRegister handles PUT /v1/agent/service/register. The service is synced with the request's token; a token
// in the body is ignored.
func (a *API) agentServiceRegister(r *httpserver.Request) (any, error) {
	var body local.ServiceDefinition
	if err := r.DecodeAnyCase(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	if err := r.LocalScope(&body.Scope); err != nil {
		return nil, err
	}
	replace, err := r.Flag("replace-existing-checks")
	if err != nil {
		return nil, err
	}
	warnings := registrationWarnings(&body)
	if body.Connect != nil && body.Connect.SidecarService != nil {
		warnings = append(warnings, registrationWarnings(body.Connect.SidecarService)...)
	}
	err = a.Local.Register(r.Caller, local.Registration{Service: body, Token: r.OwnToken(), ReplaceChecks: replace})
	if err == nil {
		r.Warn(warnings)
	}
	return httpserver.Empty{}, refusedCheck(err)
}

// registrationWarnings returns the fields without an effect, and fields that this release's copy of Envoy's API does
// not have.
func registrationWarnings(d *local.ServiceDefinition) []string {
	s := catalog.Service{Port: d.Port, Meta: d.Meta, TaggedAddresses: d.TaggedAddresses}
	if d.Proxy != nil {
		s.Proxy = *d.Proxy
	}
	warnings := s.Warnings()
	if err := envoyvalidate.Registration(&s); err != nil {
		warnings = append(warnings, err.Error())
	}
	return warnings
}

// refusedCheck lets the caller read why a check cannot be run here.
func refusedCheck(err error) error {
	if errors.Is(err, checks.ErrNotImplemented) {
		return &httpserver.StatusError{Code: http.StatusInternalServerError, Text: checks.ErrNotImplemented.Error()}
	}
	return err
}

// agentServiceDeregister handles PUT /v1/agent/service/deregister/:service_id.
func (a *API) agentServiceDeregister(r *httpserver.Request) (any, error) {
	return httpserver.Empty{}, a.Local.Deregister(r.Caller, r.Scope, r.PathValue("agent_service"))
}

// agentServiceMaintenance handles PUT /v1/agent/service/maintenance/:service_id.
func (a *API) agentServiceMaintenance(r *httpserver.Request) (any, error) {
	enable, err := enabled(r)
	if err != nil {
		return nil, err
	}
	return httpserver.Empty{}, a.Local.MaintainService(r.Caller, r.Scope, r.PathValue("agent_service"), enable, r.Query.Get("reason"), r.OwnToken())
}

// agentMaintenance handles PUT /v1/agent/maintenance.
func (a *API) agentMaintenance(r *httpserver.Request) (any, error) {
	enable, err := enabled(r)
	if err != nil {
		return nil, err
	}
	return httpserver.Empty{}, a.Local.MaintainNode(r.Caller, enable, r.Query.Get("reason"), r.OwnToken())
}

// enabled reads whether maintenance begins or ends.
func enabled(r *httpserver.Request) (bool, error) {
	text := r.Query.Get("enable")
	if text == "" {
		return false, errs.New(errs.Invalid, "Missing value for enable: add ?enable=true or ?enable=false")
	}
	enable, err := strconv.ParseBool(text)
	if err != nil {
		return false, errs.Errorf(errs.Invalid, "Invalid value for enable: %q; must be true or false", text)
	}
	return enable, nil
}

// Waits for another hash of an answer, as of a blocking query.
const (
	hashWait    = 5 * time.Minute
	maxHashWait = 10 * time.Minute
	waitJitter  = 16 // up to wait/16 is added
)

// onHash responds with the result of read and its hash, as soon as the hash differs from the request's, or the wait
// time is over. The token is resolved again before the response: the permission may have ended meanwhile.
func (a *API) onHash(r *httpserver.Request, read func() (any, error)) (any, error) {
	known := r.Query.Get("hash")
	wait := min(cmp.Or(r.Read.MaxWait, hashWait), maxHashWait)
	ctx, cancel := context.WithTimeout(r.Context(), wait+rand.N(wait/waitJitter+1))
	defer cancel()
	for {
		changed := a.Local.Changed()
		value, err := read()
		if err != nil {
			return nil, err
		}
		hash, err := contentHash(value)
		if err != nil {
			return nil, err
		}
		r.Reply.Set("X-Consul-ContentHash", hash)
		if known == "" || hash != known || ctx.Err() != nil {
			return value, r.Context().Err()
		}
		if err := a.await(ctx, r, changed); err != nil {
			return nil, err
		}
	}
}

// await waits until changed is closed, ctx is done, or the caller's permissions may have changed. It resolves the token before and
// after the wait: a deleted token ends its requests.
func (a *API) await(ctx context.Context, r *httpserver.Request, changed <-chan struct{}) error {
	var rights <-chan struct{}
	if r.API.Changed != nil {
		rights = r.API.Changed(r.Caller.AccessorID)
	}
	if err := r.RefreshCaller(); err != nil {
		return err
	}
	if t := r.Caller.Token; t != nil && t.ExpirationTime != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(time.Second, time.Until(*t.ExpirationTime))) // the servers' clock decides, and may be behind
		defer cancel()
	}
	select {
	case <-changed:
	case <-rights:
	case <-ctx.Done():
	}
	return r.RefreshCaller()
}

// contentHash returns the hash of a response.
func contentHash(v any) (string, error) {
	if s, ok := v.(*agentService); ok && s.ContentHash != "" {
		return s.ContentHash, nil
	}
	text, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	sum := fnv.New64a()
	_, _ = sum.Write(text)
	return fmt.Sprintf("%016x", sum.Sum64()), nil
}
