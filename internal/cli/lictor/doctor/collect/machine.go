package collect

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/serverchoice"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const maxFile = 1 << 20

// readOwn detects whether the command runs in a task, and sets up the clients of its servers and its agent.
func (c *Collector) readOwn(ctx context.Context) {
	f := c.Facts
	f.Own = readTask(ctx, c.config.Getenv)
	c.connectServers(ctx)

	if c.config.AgentAddr == "" && (f.Own.Task == nil || f.WithoutAgent()) {
		return
	}
	c.agent, f.Agent.Invalid = c.connect(api.DefaultConfig(), c.config.AgentAddr, "client-token")
	if f.Agent.Invalid == nil {
		f.Agent.URL = c.agent.URL
	}
}

func readTask(ctx context.Context, getenv func(string) string) facts.Own {
	own := facts.Own{Partition: getenv("CONSUL_PARTITION"), Tunneled: getenv(logins.ConnectedVariable) != ""}
	isSidecar := slices.ContainsFunc(ecsconfig.Variables(), func(v ecsconfig.Variable) bool {
		return v.Field != "" && v.Name != ecsconfig.AddressVariable && getenv(v.Name) != ""
	})
	switch {
	case isSidecar && getenv(taskmeta.EnvironmentVariable) != "":
		own.Variables = facts.Of(ecsconfig.FromSidecarEnv(getenv))
	case getenv(ecsconfig.EnvironmentVariable) != "":
		own.JSON = facts.Of(ecsconfig.FromEnv(getenv))
	}
	own.Config = cmp.Or(own.Variables.Value(), own.JSON.Value())

	metadata, err := taskmeta.FromEnv(getenv)
	if err != nil {
		own.NoMetadata = err
		return own
	}
	own.Task, own.MetadataErr = metadata.Task(ctx)
	if own.MetadataErr != nil {
		return own
	}
	if other := ecsconfig.WithoutAgent(getenv); other != nil && own.Task.Container("consul-dataplane") != nil {
		own.Config = other
	}
	return own
}

// connectServers connects to the address from the flags, the task's configuration or the environment, in this order.
func (c *Collector) connectServers(ctx context.Context) {
	s := &c.Facts.Servers
	config := api.DefaultConfig()
	if task := c.Facts.Own.Config; task != nil && task.ConsulHTTPAddr != "" {
		s.Invalid = applyTask(ctx, task, config)
	}
	if s.Invalid == nil {
		c.Servers, s.Invalid = c.connect(config, c.config.Conn.Addr, "service-token")
	}
	if s.Invalid == nil {
		s.URL = c.Servers.URL
		s.HasToken = c.Servers.Token != ""
	}
}

func applyTask(ctx context.Context, task *ecsconfig.Config, config *api.Config) error {
	config.Address = task.ConsulHTTPAddr
	config.TLSConfig.CAFile = cmp.Or(task.ConsulCACertFile, config.TLSConfig.CAFile)
	if task.HTTPSCA != "" {
		config.TLSConfig.CAFile, config.TLSConfig.CAPem = "", []byte(task.HTTPSCA)
	}
	s := task.ConsulServers
	if s == nil {
		return nil
	}
	config.TLSConfig.Address = cmp.Or(s.HTTP.TLSServerName, config.TLSConfig.Address)
	if strings.HasPrefix(s.Hosts, ecsconfig.ExecHosts) {
		found, err := serverchoice.Resolve(ctx, s.Hosts, s.HTTP.Port)
		if err != nil {
			return fmt.Errorf("consulServers.hosts: %w", err)
		}
		scheme, _, _ := strings.Cut(task.ConsulHTTPAddr, "://")
		config.Address = scheme + "://" + found[0]
	}
	return nil
}

// connect connects to addr with the settings of config, overridden by flags. In a task without a configured token it reads tokenFile.
func (c *Collector) connect(config *api.Config, addr, tokenFile string) (*Endpoint, error) {
	flags := c.config.Conn
	flags.Addr = addr
	flags.Override(config)
	if own := c.bootstrapFile(tokenFile); own != "" && config.Token == "" && config.TokenFile == "" {
		config.TokenFile = own
	}
	// The checks diagnose errors of the connection.
	if err := logins.Apply(context.Background(), textfile.Getenv, config); err != nil && !errors.As(err, new(*url.Error)) {
		return nil, err
	}
	if err := apiclient.Read(config); err != nil {
		return nil, err
	}
	return newEndpoint(config, c.config.Now)
}

// bootstrapFile returns the path of a file in the task's bootstrap directory, "" if it does not exist.
func (c *Collector) bootstrapFile(name string) string {
	task := c.Facts.Own.Config
	if task == nil || task.Sidecar {
		return ""
	}
	file := filepath.Join(task.BootstrapDir, name)
	if _, err := os.Stat(file); err != nil {
		return ""
	}
	return file
}

// readCredentials reads the caller's identity from STS.
func (c *Collector) readCredentials(ctx context.Context) {
	var taskRegion string
	if task := c.Facts.Own.Task; task != nil {
		taskRegion, _ = task.Region() // without any region there is no account
	}
	c.identify(ctx, "", taskRegion)
}

// readClocks takes the offsets from the responses to earlier steps.
func (c *Collector) readClocks(context.Context) {
	if c.Facts.Servers.URL != nil {
		c.Facts.Servers.Clock = facts.Of(c.Servers.Clock.Offset())
	}
	if c.AWS != nil {
		c.Facts.AWS.Clock = facts.Of(c.AWS.Clock.Offset())
	}
}

// readCertificates reads the given files, those with the CA, and the servers' certificates.
func (c *Collector) readCertificates(ctx context.Context) {
	found := &c.Facts.Certificates
	add := func(names []string, authority bool) {
		for _, name := range names {
			if name != "" {
				text := facts.Of(lictor.ReadBounded(name, maxFile))
				found.Files = append(found.Files, facts.CertificateFile{Name: name, Authority: authority, Text: text})
			}
		}
	}
	u := c.Facts.Servers.URL
	authorities := []string{c.bootstrapFile("consul-ca-cert.pem"), c.bootstrapFile("consul-https-ca-cert.pem")}
	if u != nil {
		authorities = append(authorities, c.Servers.TLS.CAFile)
	}
	add(inspect.Unique(authorities), true)
	add(c.config.Certificates, false)

	if u != nil && u.Scheme == "https" {
		found.Address = facts.Port{Host: u.Hostname(), Number: facts.PortOf(u)}.Address()
		found.Presented = facts.Of(presentedCertificates(ctx, found.Address, cmp.Or(c.Servers.TLS.Address, u.Hostname())))
	}
}

// presentedCertificates returns the certificates of a server, also untrusted ones.
func presentedCertificates(ctx context.Context, addr, name string) (chain []*x509.Certificate, err error) {
	dialer := tls.Dialer{Config: &tls.Config{ServerName: name, InsecureSkipVerify: true}} //nolint:gosec // no data is sent
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if secured, ok := conn.(*tls.Conn); ok {
		chain = secured.ConnectionState().PeerCertificates
	}
	return chain, nil
}

func (c *Collector) readGossipKey(ctx context.Context) {
	text := []byte(c.config.Getenv(inspect.GossipVariable))
	var err error
	if c.config.GossipKeyFile != "" {
		text, err = lictor.ReadBounded(c.config.GossipKeyFile, maxFile)
		if err == nil {
			if text, err = textfile.Decode(text); err != nil {
				err = fmt.Errorf("%s: %w", c.config.GossipKeyFile, err)
			}
		}
	}
	key := logging.Secret(strings.TrimSpace(string(text)))
	c.Facts.Certificates.GossipKey = facts.Of(key, err)
	if c.config.CompareGossip && facts.GossipKeyBits(key) > 0 {
		c.readKeyring(ctx)
	}
}
