package taskenv

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// Files in bootstrapDir, which the containers of a task share.
const (
	ServiceTokenFile = "service-token"
	ClientTokenFile  = "client-token"
	BootstrapFile    = "envoy-bootstrap.json"
	DataplaneFile    = "consul-dataplane.json"
	BinaryFile       = "consul-ecs"
)

// AgentClient returns a client for the task's own agent, with the settings in the environment. An empty token uses the
// token in the environment.
func AgentClient(token logging.Secret) (*api.Client, error) {
	config := api.DefaultConfig()
	config.Transport.DisableKeepAlives = true // clients are short-lived, and the agent limits connections
	if token != "" {
		config.Token = token.Reveal()
	}
	return NewClient(config)
}

// ServerClient returns a client for the configured servers, or for the agent if none are configured.
func ServerClient(c *ecsconfig.Config, token logging.Secret) (*api.Client, error) {
	conn, err := Connect(c)
	if err != nil {
		return nil, err
	}
	return conn.Client(token)
}

func serverSettings(c *ecsconfig.Config, token logging.Secret) *api.Config {
	config := api.DefaultConfig()
	config.Token, config.TokenFile = token.Reveal(), ""
	if c.ConsulHTTPAddr != "" {
		config.Address = c.ConsulHTTPAddr
	}
	if c.ConsulCACertFile != "" {
		config.TLSConfig.CAFile = c.ConsulCACertFile
	}
	if c.HTTPSCA != "" {
		config.TLSConfig.CAFile, config.TLSConfig.CAPem = "", []byte(c.HTTPSCA)
	}
	if s := c.ConsulServers; s != nil {
		config.TLSConfig.Address = cmp.Or(s.HTTP.TLSServerName, config.TLSConfig.Address)
		if c.Dataplane && !strings.HasPrefix(s.Hosts, ecsconfig.ExecHosts) {
			config.TLSConfig.Address = cmp.Or(s.HTTP.TLSServerName, s.Hosts) // connections use an IP address, so the name has to be set
		}
	}
	return config
}

// RequestTimeout is the timeout of each request. A host can fail without closing connections, and TCP detects the
// failure only after minutes.
const RequestTimeout = time.Minute

func NewClient(config *api.Config) (*api.Client, error) {
	client, err := apiclient.Open(config)
	if err != nil {
		return nil, fmt.Errorf("constructing consul client: %w", err)
	}
	config.HttpClient.Timeout = RequestTimeout
	config.HttpClient.Transport = apiclient.Transport{RoundTripper: config.HttpClient.Transport}
	return client, nil
}

// ReadToken returns the trimmed content of a token file.
func ReadToken(dir, name string) (logging.Secret, error) {
	secret, err := textfile.ReadToken(filepath.Join(dir, name))
	if err != nil {
		return "", err
	}
	if secret == "" {
		return "", errs.Errorf(errs.Invalid, "token file %s is empty", filepath.Join(dir, name))
	}
	return logging.Secret(secret), nil
}
