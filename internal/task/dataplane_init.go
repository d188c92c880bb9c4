package task

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/task/sharedtoken"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// Files in bootstrapDir of a task without a client agent.
const (
	dataplaneFile = "consul-dataplane.json"
	grpcCAFile    = "consul-grpc-ca-cert.pem"
)

// logsIn reports whether a task without a client agent has to log in. A token in the environment makes the login
// unnecessary.
func (t *inTask) logsIn() bool {
	return t.Config.ConsulLogin.Enabled && t.Token() == ""
}

// sharedTokenFile returns the path of the token that the containers of a task without a client agent share.
func (t *inTask) sharedTokenFile() string {
	return filepath.Join(t.Config.BootstrapDir, sharedtoken.FileName)
}

// initDataplane logs in, registers a task without a client agent with the servers, and writes the dataplane's
// configuration. After an error or SIGTERM the other containers do not start, so it deregisters and logs out.
func (m *initializer) initDataplane(ctx context.Context) error {
	entries, err := m.catalogEntries()
	if err != nil {
		return err
	}
	if err := errors.Join(m.prepareHosts(), sharedtoken.Remove(m.sharedTokenFile())); err != nil { // the volume may outlive a task
		return err
	}
	conn, err := taskenv.ConnectHTTP1(m.Config)
	if err != nil && m.logsIn() { // as with a client agent, the login waits for the CA file
		err = taskenv.Retry(ctx, m.Log, "login failed", func(context.Context) (err error) {
			conn, err = taskenv.ConnectHTTP1(m.Config)
			return err
		})
	}
	if err != nil {
		return err
	}
	login, err := m.loginTask(ctx, conn)
	if err != nil {
		return err
	}
	servers, err := conn.Client(m.token)
	if err != nil {
		return err
	}
	err = cmp.Or(m.setUpDataplane(ctx, servers, entries, login), ctx.Err())
	if err != nil {
		m.undo(ctx, servers, entries)
	}
	return err
}

// dataplaneLogin is a login that the dataplane's configuration describes.
type dataplaneLogin struct {
	loginRequest
	required authmethod.RequiredAudience
	due      time.Time // first renewal or check of the token
}

// loginTask sets the task's token. It returns the login for the dataplane, nil if logins are disabled.
func (m *initializer) loginTask(ctx context.Context, conn *taskenv.Connection) (*dataplaneLogin, error) {
	m.token = m.Token()
	if !m.Config.ConsulLogin.Enabled {
		return nil, nil
	}
	request, err := m.request(inMemory)
	if err != nil {
		return nil, err
	}
	servers, err := conn.Client("")
	if err != nil {
		return nil, err
	}
	login := &dataplaneLogin{loginRequest: request}
	err = taskenv.Retry(ctx, m.Log, "login failed", func(ctx context.Context) error {
		if login.required = request.wanted(ctx, servers); m.token != "" {
			return nil
		}
		token, err := request.loginFor(ctx, servers, login.required)
		if err == nil {
			m.token, login.due = secretOf(token), time.Now().Add(untilDue(conn, inMemory, token))
			m.Log.Info("login success")
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("login: %w", err)
	}
	return login, nil
}

// setUpDataplane is initDataplane after the login.
func (m *initializer) setUpDataplane(
	ctx context.Context, servers *api.Client, entries []*api.CatalogRegistration, login *dataplaneLogin,
) error {
	err := taskenv.Retry(ctx, m.Log, "failed to register the task", func(ctx context.Context) error {
		return m.registerEntries(ctx, servers, entries)
	})
	if err != nil {
		return fmt.Errorf("failed to register the task: %w", err)
	}
	for _, e := range entries {
		m.Log.Info("registered", "service", e.Service.Service, "id", e.Service.ID)
	}
	if r := m.Config.Service.NetworkResilienceConfig; r.Enabled && m.Config.Gateway == nil {
		if err := m.detectOutliers(ctx, servers, entries[0].Service.Service, r.OutlierDetection); err != nil {
			return err
		}
	}
	proxy := entries[len(entries)-1]
	if m.Config.Transparent() {
		if m.rules, err = m.redirection(ctx, servers, proxy); err != nil {
			return err
		}
	}
	if m.logsIn() {
		if err := sharedtoken.Write(m.sharedTokenFile(), m.token, login.due); err != nil {
			return err
		}
	}
	if err := m.writeDataplane(ctx, proxy, login); err != nil {
		return err
	}
	if err := m.copyBinary(ctx); err != nil || m.rules == nil {
		return err
	}
	return m.redirect(m.rules)
}

// undo removes the registrations and the token of a task that does not start. After an error the controller does that.
func (m *initializer) undo(ctx context.Context, servers *api.Client, entries []*api.CatalogRegistration) {
	ctx = context.WithoutCancel(ctx)
	deregistering, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	if err := m.deregisterEntries(deregistering, servers, entries); err != nil {
		m.Log.Debug("failed to deregister the task; it may never have been registered", logging.Err, err)
	}
	if !m.logsIn() {
		return
	}
	err := m.RetryFor(ctx, removalTimeout, "logout failed", func(ctx context.Context) error { return endToken(ctx, servers) })
	if err = errors.Join(err, sharedtoken.Remove(m.sharedTokenFile())); err != nil {
		m.Log.Warn("failed to remove the task's ACL token while cleaning up after a failed start", logging.Err, err)
	}
}

// writeDataplane writes the dataplane's configuration. Its bearer token is for the published consul-dataplane, which
// ignores the shared token. All users of the volume can read the file, but only the containers of the task can mount the
// volume. login may be nil.
func (m *initializer) writeDataplane(ctx context.Context, proxy *api.CatalogRegistration, login *dataplaneLogin) error {
	s := m.Config.ConsulServers
	type object = map[string]any
	tls := object{"disabled": !s.GRPC.Secure()}
	if s.GRPC.Secure() {
		ca, err := m.grpcCA()
		if err != nil {
			return err
		}
		tls["caCertsPath"], tls["tlsServerName"] = ca, s.GRPC.TLSServerName
		if s.GRPC.TLSServerName != "" {
			tls["serverName"] = s.GRPC.TLSServerName // the published dataplane reads serverName, but the published mesh-init does not write it
		}
	}
	consul := object{"addresses": s.Hosts, "grpcPort": s.GRPC.Port, "serverWatchDisabled": s.SkipServerWatch, "tls": tls}
	if login != nil {
		var bearer logging.Secret
		err := taskenv.Retry(ctx, m.Log, "failed to create the dataplane's AWS IAM login request", func(ctx context.Context) (err error) {
			bearer, err = login.bearerToken(ctx, login.required)
			return err
		})
		if err != nil {
			return err
		}
		consul["credentials"] = object{"type": "login", "login": object{
			"authMethod": login.method, "partition": login.partition, "datacenter": login.datacenter,
			"bearerToken": bearer.Reveal(), "meta": login.meta, "sharedTokenPath": m.sharedTokenFile(),
		}}
	}
	all := object{
		"consul":    consul,
		"proxy":     object{"nodeName": proxy.Node, "id": proxy.Service.ID, "namespace": proxy.Service.Namespace, "partition": proxy.Partition},
		"xdsServer": object{"bindAddress": "127.0.0.1"},
		"envoy":     object{"readyBindAddress": "127.0.0.1", "readyBindPort": m.Config.ReadyPort()},
		"logging":   object{"logLevel": m.Config.LogLevel},
	}
	if m.rules != nil && m.rules.ConsulDNSPort != 0 {
		all["dnsServer"] = object{"bindAddress": m.rules.ConsulDNSIP, "bindPort": m.rules.ConsulDNSPort, "resolvConf": m.host.resolver}
	}
	if ports := m.Config.Names.Ports; len(ports) > 0 {
		all["names"] = object{"ports": ports, "hostsFile": m.host.hosts, "task": m.Task.ID()}
	}
	if a := applicationPorts(m.Config, m.Task); len(a.Reserved)+len(a.Relays) > 0 {
		all["application"] = a
	}
	content, err := json.Marshal(all)
	if err != nil {
		return err
	}
	file := filepath.Join(m.Config.BootstrapDir, dataplaneFile)
	if err := atomicfile.Write(file, 0o444, false, bytes.NewReader(content)); err != nil {
		return err
	}
	m.Log.Info("dataplane config written", "file", file)
	return nil
}

// grpcCA returns the path of the CA certificate for gRPC, "" for the system's CA certificates.
func (m *initializer) grpcCA() (string, error) {
	if m.Config.GRPCCA == "" {
		return m.Config.ConsulServers.GRPC.CACertFile, nil
	}
	file := filepath.Join(m.Config.BootstrapDir, grpcCAFile)
	return file, atomicfile.Write(file, 0o444, false, strings.NewReader(m.Config.GRPCCA))
}
