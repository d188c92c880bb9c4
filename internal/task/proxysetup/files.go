package proxysetup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/taskenv"
)

const grpcCAFile = "consul-grpc-ca-cert.pem"

// PrepareFiles is the first step for a dataplane in another container.
func (s *Setup) PrepareFiles() error {
	if err := s.canRedirect(); err != nil {
		return err
	}
	if len(s.Config.Names.Ports) > 0 {
		if err := hostsfile.Prepare(s.host.hosts, s.Task.ID()); err != nil {
			return fmt.Errorf("failed to prepare the hosts file for names.ports; run this container as root, "+
				"without readonlyRootFilesystem: %w", err)
		}
	}
	return nil
}

// WriteFiles leaves in the volume what the dataplane and health-sync need. All users of the volume can read the files, but only the
// containers of the task can mount it.
func (s *Setup) WriteFiles(ctx context.Context) error {
	if err := s.readRules(ctx); err != nil {
		return err
	}
	if err := s.token.Share(); err != nil {
		return err
	}
	if err := s.writeDataplane(ctx); err != nil {
		return err
	}
	if err := s.CopyBinary(); err != nil || s.rules == nil {
		return err
	}
	return s.redirect(s.rules)
}

func (s *Setup) writeDataplane(ctx context.Context) error {
	var login object
	if s.Config.ConsulLogin.Enabled {
		err := retry.Do(ctx, s.Log, "failed to create the dataplane's AWS IAM login request", func(ctx context.Context) (err error) {
			login, err = s.token.DataplaneLogin(ctx)
			return err
		})
		if err != nil {
			return err
		}
	}
	config := s.dataplaneConfig()
	if s.Config.GRPCCA != "" {
		text, err := textfile.PEM([]byte(s.Config.GRPCCA))
		if err != nil {
			return fmt.Errorf("the CA certificate for gRPC: %w", err)
		}
		caFile := s.File(grpcCAFile)
		config.Consul.TLS.CACertsPath = caFile
		if err := atomicfile.Write(caFile, 0o444, false, bytes.NewReader(text)); err != nil {
			return err
		}
	}
	content, err := encodeConfig(config, login)
	if err != nil {
		return err
	}
	file := s.File(taskenv.DataplaneFile)
	if err := atomicfile.Write(file, 0o444, false, bytes.NewReader(content)); err != nil {
		return err
	}
	s.Log.Info("dataplane config written", "file", file)
	return nil
}

type object = map[string]any

// encodeConfig returns the file for the result of dataplaneConfig. It has no defaults, since the dataplane may be of another release,
// or the published one. login may be nil.
func encodeConfig(config *dataplane.Config, login object) ([]byte, error) {
	consul := object{
		"addresses":           config.Consul.Addresses,
		"grpcPort":            config.Consul.GRPCPort,
		"serverWatchDisabled": config.Consul.ServerWatchDisabled,
		"tls":                 encodeTLS(config.Consul.TLS),
	}
	if login != nil {
		consul["credentials"] = object{"type": "login", "login": login}
	}

	envoy := object{"readyBindAddress": config.Envoy.ReadyBindAddress, "readyBindPort": config.Envoy.ReadyBindPort}
	if workers := config.Envoy.Concurrency; workers != dataplane.Defaults().Envoy.Concurrency {
		envoy["concurrency"] = workers
	}

	proxy := config.Proxy
	file := object{
		"consul":    consul,
		"proxy":     object{"nodeName": proxy.NodeName, "id": proxy.ID, "namespace": proxy.Namespace, "partition": proxy.Partition},
		"xdsServer": object{"bindAddress": config.XDSServer.BindAddress},
		"envoy":     envoy,
		"logging":   object{"logLevel": config.Logging.LogLevel},
	}
	if dns := config.DNSServer; dns.BindPort > 0 {
		file["dnsServer"] = object{"bindAddress": dns.BindAddress, "bindPort": dns.BindPort, "resolvConf": dns.ResolvConf}
	}
	if names := config.Names; len(names.Ports) > 0 {
		file["names"] = object{"ports": names.Ports, "hostsFile": names.HostsFile, "task": names.Task}
	}
	if app := config.Application; len(app.Reserved)+len(app.Relays)+len(app.Kept) > 0 {
		file["application"] = app
	}
	return json.Marshal(file)
}

func encodeTLS(tls dataplane.TLS) object {
	if tls.Disabled {
		return object{"disabled": true}
	}
	encoded := object{"disabled": false, "caCertsPath": tls.CACertsPath, "tlsServerName": tls.ServerName}
	if tls.ServerName != "" {
		encoded["serverName"] = tls.ServerName // the published dataplane reads serverName, but the published mesh-init does not write it
	}
	return encoded
}
