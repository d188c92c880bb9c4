package apiconn

import (
	"cmp"
	"context"
	"flag"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/textfile"
)

const (
	dialTimeout = 30 * time.Second
	// ResponseTimeout is the default timeout for the first byte of a response. It is much longer than a leader election.
	ResponseTimeout = 90 * time.Second
	// MaxWait is the maximum wait of a blocking query.
	MaxWait = time.Minute
)

// Conn has the flags for the API connection: address, TLS and token. For an empty flag the environment variable
// applies, then the default.
type Conn struct {
	Addr, token, tokenFile                      string
	CAFile, CAPath, clientCert, clientKey, name string
	datacenter                                  string
	Stale                                       bool
	Namespace, Partition                        string

	Answer time.Duration // timeout for the first byte of a response; 0 is ResponseTimeout
	// Wait is the wait time of blocking queries. It extends the response timeout. Commands with blocking queries have
	// to set it, because the default of the server is unknown.
	Wait time.Duration

	// OnUnsaved is apiclient.AcceptUnsaved.Report, for a command that must not just continue and fail at its end; may be nil.
	OnUnsaved func(text string) (accept bool)

	loginToken string // of lictor login, once the servers have proved that they know it
}

// Client registers the flags of all commands that call the API.
func (c *Conn) Client(fs *flag.FlagSet) {
	c.Address(fs)
	fs.StringVar(&c.token, "token", "", "ACL token's `secret` (env: CONSUL_HTTP_TOKEN)")
	fs.StringVar(&c.tokenFile, "token-file", "", "`file` with the ACL token's secret, which overrides -token (env: CONSUL_HTTP_TOKEN_FILE)")
	command.Share(fs, "token", "token-file")
}

// Address registers the flags for the address and TLS.
func (c *Conn) Address(fs *flag.FlagSet) {
	fs.StringVar(&c.Addr, "http-addr", "", "`address` of the agent or server: host:port, http://, https:// or unix:///path "+
		"(env: CONSUL_HTTP_ADDR; default: http://127.0.0.1:8500)")
	fs.StringVar(&c.CAFile, "ca-file", "", "PEM `file` of the CA that signed the server's certificate (env: CONSUL_CACERT)")
	fs.StringVar(&c.CAPath, "ca-path", "", "`directory` of PEM files with CA certificates (env: CONSUL_CAPATH)")
	fs.StringVar(&c.clientCert, "client-cert", "", "PEM `file` of the client certificate (env: CONSUL_CLIENT_CERT)")
	fs.StringVar(&c.clientKey, "client-key", "", "PEM `file` of the client certificate's private key (env: CONSUL_CLIENT_KEY)")
	fs.StringVar(&c.name, "tls-server-name", "", "`name` to verify in the server's certificate (env: CONSUL_TLS_SERVER_NAME)")
	command.Share(fs, "http-addr", "ca-file", "ca-path", "client-cert", "client-key", "tls-server-name")
}

// Server registers the flags of commands whose requests an agent forwards to a server.
func (c *Conn) Server(fs *flag.FlagSet) {
	c.Client(fs)
	fs.StringVar(&c.datacenter, "datacenter", "", "`name` of the datacenter; defaults to the agent's")
	fs.BoolVar(&c.Stale, "stale", false, "allow stale reads from any server, not only from the leader")
	command.Share(fs, "datacenter", "stale")
}

// Tenancy registers -namespace and -partition.
func (c *Conn) Tenancy(fs *flag.FlagSet) {
	fs.StringVar(&c.Namespace, "namespace", "", "`namespace` to work in (env: CONSUL_NAMESPACE)")
	c.TenancyPartition(fs)
	command.Share(fs, "namespace")
}

// Scoped registers the flags of commands for objects in a namespace.
func (c *Conn) Scoped(fs *flag.FlagSet) {
	c.Server(fs)
	c.Tenancy(fs)
}

// TenancyPartition registers -partition without -namespace.
func (c *Conn) TenancyPartition(fs *flag.FlagSet) {
	fs.StringVar(&c.Partition, "partition", "", "admin `partition` to work in (env: CONSUL_PARTITION)")
	command.Share(fs, "partition")
}

// SetServerName sets what -tls-server-name does, for a command that registers that flag itself.
func (c *Conn) SetServerName(name string) { c.name = name }

// Open returns an API client. It does not connect yet.
func (c *Conn) Open(env *command.Env) (*api.Client, error) {
	config, err := c.Config(env)
	if err != nil {
		return nil, command.Errorf("Error connecting to Consul agent: %w", err)
	}
	client, err := apiclient.Open(config)
	if err != nil {
		return nil, command.Errorf("Error connecting to Consul agent: %w", err)
	}
	c.wrapTransport(env, config)
	return client, nil
}

// wrapTransport adds the handling of responses that all commands share to a configuration that apiclient.Open has completed.
func (c *Conn) wrapTransport(env *command.Env, config *api.Config) {
	transport := AcceptUnsaved(env, config.HttpClient.Transport)
	if c.OnUnsaved != nil {
		transport = apiclient.AcceptUnsaved{RoundTripper: config.HttpClient.Transport, Report: c.OnUnsaved}
	}
	config.HttpClient.Transport = &filterNotes{transport, env, config.Token}
}

// Config returns the configuration of an API client. Without a token from Secret it has that of lictor login, if any.
func (c *Conn) Config(env *command.Env) (*api.Config, error) {
	return c.ConfigWithin(context.Background(), env)
}

// ConfigWithin is Config with a limit for asking the servers whether they know the login.
func (c *Conn) ConfigWithin(ctx context.Context, env *command.Env) (*api.Config, error) {
	config, err := c.AddressConfig(env)
	if err != nil {
		return nil, err
	}
	if config.Token, err = c.Secret(env); err != nil {
		return nil, err
	}
	if config.Token = cmp.Or(config.Token, c.loginToken); config.Token == "" {
		if err = logins.Apply(ctx, env.Getenv, config); config.Token != "" {
			c.loginToken = config.Token
		}
	}
	return config, err
}

// AddressConfig is Config without a token.
func (c *Conn) AddressConfig(env *command.Env) (*api.Config, error) {
	or := func(flag, name, otherwise string) string {
		if flag != "" {
			return flag
		}
		if v := env.Getenv(name); v != "" {
			return v
		}
		return otherwise
	}
	config := &api.Config{
		Address:    strings.TrimSuffix(or(c.Addr, api.HTTPAddrEnvName, "127.0.0.1:8500"), "/"),
		Scheme:     "http",
		Datacenter: c.datacenter,
		Namespace:  or(c.Namespace, api.HTTPNamespaceEnvName, ""),
		Partition:  or(c.Partition, api.HTTPPartitionEnvName, ""),
		WaitTime:   c.Wait,
		Transport: &http.Transport{
			Proxy:                 http.ProxyFromEnvironment,
			DialContext:           (&net.Dialer{Timeout: dialTimeout}).DialContext,
			TLSHandshakeTimeout:   dialTimeout,
			ResponseHeaderTimeout: cmp.Or(c.Answer, ResponseTimeout) + c.Wait + c.Wait/16, // servers add up to 1/16 of the wait time
		},
		TLSConfig: api.TLSConfig{
			Address:  or(c.name, api.HTTPTLSServerName, ""),
			CAFile:   or(c.CAFile, api.HTTPCAFile, ""),
			CAPath:   or(c.CAPath, api.HTTPCAPath, ""),
			CertFile: or(c.clientCert, api.HTTPClientCert, ""),
			KeyFile:  or(c.clientKey, api.HTTPClientKey, ""),
		},
	}
	// The API client would read an invalid value as false: it would send tokens without TLS, or not verify
	// certificates.
	for name, set := range map[string]func(on bool){
		api.HTTPSSLEnvName: func(on bool) {
			if on {
				config.Scheme = "https"
			}
		},
		api.HTTPSSLVerifyEnvName: func(on bool) { config.TLSConfig.InsecureSkipVerify = !on },
	} {
		if text := env.Getenv(name); text != "" {
			on, err := strconv.ParseBool(text)
			if err != nil {
				return nil, command.Errorf("%s must be true or false, not %q", name, text)
			}
			set(on)
		}
	}
	if auth := env.Getenv(api.HTTPAuthEnvName); auth != "" {
		user, password, _ := strings.Cut(auth, ":")
		config.HttpAuth = &api.HttpBasicAuth{Username: user, Password: password}
	}
	return config, nil
}

// Secret returns the token for requests: the first non-empty value of -token-file, -token, CONSUL_HTTP_TOKEN_FILE and
// CONSUL_HTTP_TOKEN.
func (c *Conn) Secret(env *command.Env) (string, error) {
	read := func(file string) (string, error) {
		if file == "" {
			return "", nil
		}
		token, err := textfile.ReadToken(file)
		if err != nil {
			return "", command.Errorf("Error loading token file %s : %w", file, err)
		}
		return token, nil
	}
	if token, err := read(c.tokenFile); err != nil || token != "" {
		return token, err
	}
	if c.token != "" {
		return c.token, nil
	}
	if token, err := read(env.Getenv(api.HTTPTokenFileEnvName)); err != nil || token != "" {
		return token, err
	}
	return env.Getenv(api.HTTPTokenEnvName), nil
}

// Read returns the options of a read.
func (c *Conn) Read(ctx context.Context) *api.QueryOptions {
	return (&api.QueryOptions{AllowStale: c.Stale}).WithContext(ctx)
}

// Write returns the options of a write.
func (c *Conn) Write(ctx context.Context) *api.WriteOptions {
	return (&api.WriteOptions{}).WithContext(ctx)
}
