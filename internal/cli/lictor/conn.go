// Package lictor contains what lictor's own commands for ECS have in common: they prepare a cluster, write task
// definitions, and diagnose problems.
package lictor

import (
	"context"
	"flag"
	"fmt"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// Conn holds the flags for the connection to the servers. Defaults come from the environment (CONSUL_HTTP_ADDR and so
// on), as for consul.
type Conn struct{ Addr, Token, tokenFile, caFile, serverName string }

func (c *Conn) Register(fs *flag.FlagSet) {
	fs.StringVar(&c.Addr, "http-addr", "", "The `address` of the Lictor servers. lictor connect sets it for you (env: CONSUL_HTTP_ADDR)")
	fs.StringVar(&c.Token, "token", "", "Use this access `token` in place of your login (env: CONSUL_HTTP_TOKEN)")
	fs.StringVar(&c.tokenFile, "token-file", "", "Read the access token from this `file` (env: CONSUL_HTTP_TOKEN_FILE)")
	fs.StringVar(&c.caFile, "ca-file", "",
		"Verify the servers' HTTPS certificate with the CA certificate in this `file` (env: CONSUL_CACERT)")
	fs.StringVar(&c.serverName, "tls-server-name", "",
		"Expect this `name` in the servers' HTTPS certificate (env: CONSUL_TLS_SERVER_NAME)")
}

// Override overrides config with the flags that are set.
func (c *Conn) Override(config *api.Config) {
	if c.Addr != "" {
		config.Address = c.Addr
	}
	if c.Token != "" || c.tokenFile != "" {
		config.Token, config.TokenFile = c.Token, c.tokenFile
	}
	if c.caFile != "" {
		config.TLSConfig.CAFile = c.caFile
	}
	if c.serverName != "" {
		config.TLSConfig.Address = c.serverName
	}
}

func (c *Conn) Open(env *command.Env) (*api.Client, error) {
	config := aclsetup.Config()
	c.Override(config)
	if err := logins.Apply(context.Background(), textfile.Getenv, config); err != nil {
		return nil, err
	}
	client, err := apiclient.Open(config)
	if err != nil {
		return nil, fmt.Errorf("connecting to the servers: %w", err)
	}
	config.HttpClient.Transport = apiclient.Transport{RoundTripper: apiconn.AcceptUnsaved(env, config.HttpClient.Transport)}
	return client, nil
}
