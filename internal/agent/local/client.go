package local

import (
	"cmp"
	"net/http"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// noToken represents a missing token. For an empty token, the published client would use one from the environment of
// the process.
const noToken = "none"

// NewClient returns a client for the catalog with the transport t, for an agent in partition. The environment of the
// process is ignored.
func NewClient(t http.RoundTripper, partition string) (*api.Client, error) {
	return api.NewClient(&api.Config{
		Address: "agent", Scheme: "http", Token: noToken, Namespace: tenancy.DefaultName, Partition: cmp.Or(partition, tenancy.DefaultName),
		HttpClient: &http.Client{
			Transport:     apiclient.Transport{RoundTripper: apiclient.MarkRepeated{RoundTripper: stripToken{t}}},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	})
}

// stripToken removes noToken from requests.
type stripToken struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t stripToken) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Header.Get("X-Consul-Token") == noToken {
		req = req.Clone(req.Context())
		req.Header.Del("X-Consul-Token")
	}
	return t.RoundTripper.RoundTrip(req)
}

// tokenOrNone returns the token for request options, noToken if s is empty.
func tokenOrNone(s logging.Secret) string { return cmp.Or(s.Reveal(), noToken) }

// tokensOf returns the tokens for syncing an item, in order: its own token or the agent's default token, and the
// agent's own token in case the first does not exist any more.
func (s *State) tokensOf(own logging.Secret, from source) []logging.Secret {
	if own == "" && from == fromFile {
		own = secret(s.cfg.FileToken)
	}
	agent := s.agentToken()
	first := cmp.Or(own, secret(s.cfg.DefaultToken), agent)
	if first.Equal(agent) {
		return []logging.Secret{first}
	}
	return []logging.Secret{first, agent}
}

// agentToken returns the token for requests of the agent itself.
func (s *State) agentToken() logging.Secret {
	return cmp.Or(secret(s.cfg.AgentToken), secret(s.cfg.DefaultToken))
}
