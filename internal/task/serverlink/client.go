package serverlink

import (
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// RequestTimeout is the timeout of each HTTP request. Servers queue logins while AWS throttles them.
const RequestTimeout = time.Minute

// Client returns a client of the HTTP API. All clients of a link share its connections.
func (l *Link) Client(token logging.Secret) (*api.Client, error) {
	return l.client(token, RequestTimeout)
}

func (l *Link) client(token logging.Secret, timeout time.Duration) (*api.Client, error) {
	settings := l.config.HTTP()
	settings.Token = token.Reveal()
	settings.HttpClient = &http.Client{Transport: l}
	return newClient(settings, timeout)
}

// ServerClient returns a client with its own link to consulServers.hosts, for a process that does not log in.
func ServerClient(task *ecsconfig.Config, token logging.Secret) (*api.Client, error) {
	link, err := Open(ForHosts(task))
	if err != nil {
		return nil, err
	}
	return link.Client(token)
}

// AgentClient returns a client for the task's own agent, with the settings in the environment. An empty token uses the
// token in the environment.
func AgentClient(token logging.Secret) (*api.Client, error) {
	settings := api.DefaultConfig()
	settings.Transport.DisableKeepAlives = true // clients are short-lived, and the agent limits connections
	if token != "" {
		settings.Token = token.Reveal()
	}
	return NewClient(settings)
}

// NewClient returns a client for one address, without a link.
func NewClient(settings *api.Config) (*api.Client, error) {
	return newClient(settings, RequestTimeout)
}

func newClient(settings *api.Config, timeout time.Duration) (*api.Client, error) {
	client, err := apiclient.Open(settings)
	if err != nil {
		return nil, fmt.Errorf("constructing consul client: %w", err)
	}

	// Open has set HttpClient if it was nil, or if the address is a Unix socket.
	settings.HttpClient.Timeout = timeout

	// Tasks and controllers go on while the servers' bucket fails, which the servers report themselves. They write only what they
	// have found missing, and do so again if a recovery has lost it.
	transport := apiclient.AcceptUnsaved{
		RoundTripper: apiclient.MarkRepeated{RoundTripper: settings.HttpClient.Transport},
		Report:       func(string) bool { return true },
	}
	settings.HttpClient.Transport = apiclient.Transport{RoundTripper: transport}
	return client, nil
}
