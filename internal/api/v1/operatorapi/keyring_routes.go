package operatorapi

import (
	"errors"
	"net/http"
	"strconv"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Keyring manages the gossip keys of all members. Keys are base64; relay is from 0 to 5. Errors of members are returned
// as *gossip.KeyError.
type Keyring interface {
	Keys(relay uint8, localOnly bool) (gossip.Keys, error)
	InstallKey(key logging.Secret, relay uint8) error
	UseKey(key logging.Secret, relay uint8) error
	RemoveKey(key logging.Secret, relay uint8) error
}

func (a *API) keyringRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/operator/keyring", httpserver.OnServer, "keyring:read", "keyring.list", a.keyringList),
		httpserver.Post("/v1/operator/keyring", httpserver.OnServer, "keyring:write", "keyring.install", a.keyringInstall),
		httpserver.Put("/v1/operator/keyring", httpserver.OnServer, "keyring:write", "keyring.use", a.keyringUse),
		httpserver.Delete("/v1/operator/keyring", httpserver.OnServer, "keyring:write", "keyring.remove", a.keyringRemove),
	}
}

// maxRelay is the maximum relay factor of a request.
const maxRelay = 5

// keyringAnswer has the keys of a gossip pool.
type keyringAnswer struct {
	WAN         bool
	Datacenter  string
	Segment     string
	Messages    map[string]string `json:",omitempty"`
	Keys        map[string]int
	PrimaryKeys map[string]int
	NumNodes    int
}

// keyringList handles GET /v1/operator/keyring.
func (a *API) keyringList(r *httpserver.Request) (any, error) {
	if err := r.Caller.Require(tenancy.Default, acl.KeyringRead, ""); err != nil {
		return nil, err
	}
	relay, err := relayFactor(r)
	if err != nil {
		return nil, err
	}
	local, err := localOnly(r)
	if err != nil {
		return nil, err
	}
	keys, err := a.Gossip.Keys(relay, local)
	if err != nil {
		return nil, keyringError(r, err)
	}
	return []keyringAnswer{{
		Datacenter: r.API.Datacenter, Messages: keys.Notes, Keys: keys.Count, PrimaryKeys: keys.Primary, NumNodes: keys.Nodes,
	}}, nil
}

// keyringInstall handles POST /v1/operator/keyring.
func (a *API) keyringInstall(r *httpserver.Request) (any, error) {
	return a.keyringChange(r, a.Gossip.InstallKey)
}

// keyringUse handles PUT /v1/operator/keyring.
func (a *API) keyringUse(r *httpserver.Request) (any, error) {
	return a.keyringChange(r, a.Gossip.UseKey)
}

// keyringRemove handles DELETE /v1/operator/keyring.
func (a *API) keyringRemove(r *httpserver.Request) (any, error) {
	return a.keyringChange(r, a.Gossip.RemoveKey)
}

func (a *API) keyringChange(r *httpserver.Request, change func(logging.Secret, uint8) error) (any, error) {
	if err := r.Caller.Require(tenancy.Default, acl.KeyringWrite, ""); err != nil {
		return nil, err
	}
	relay, err := relayFactor(r)
	if err != nil {
		return nil, err
	}
	if local, err := localOnly(r); err != nil || local {
		return nil, errs.New(errs.Invalid, "Invalid use of local-only: local-only can only be set for list requests")
	}
	var body struct{ Key logging.Secret }
	if err := r.Decode("Request decode failed", &body); err != nil {
		return nil, err
	}
	if err := change(body.Key, relay); err != nil {
		return nil, keyringError(r, err)
	}
	return httpserver.Empty{}, nil
}

// keyringError returns an error with the message of each member.
func keyringError(r *httpserver.Request, err error) error {
	var refused *gossip.KeyError
	if errors.As(err, &refused) {
		return &httpserver.StatusError{Code: http.StatusInternalServerError, Text: gossip.Errors(refused.Lines(r.API.Datacenter)).Error()}
	}
	return err
}

func relayFactor(r *httpserver.Request) (uint8, error) {
	text := r.Query.Get("relay-factor")
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, errs.Errorf(errs.Invalid, "Error parsing relay factor: %w", err)
	}
	if n < 0 || n > maxRelay {
		return 0, errs.Errorf(errs.Invalid, "Invalid relay-factor: Relay factor must be in range: [0, %d]", maxRelay)
	}
	return uint8(n), nil
}

func localOnly(r *httpserver.Request) (bool, error) {
	text := r.Query.Get("local-only")
	if text == "" {
		return false, nil
	}
	local, err := strconv.ParseBool(text)
	if err != nil {
		return false, errs.Errorf(errs.Invalid, "Error parsing local-only: %w", err)
	}
	return local, nil
}
