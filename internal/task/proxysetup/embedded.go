package proxysetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/serverlink"
)

const (
	envoyProgram = "envoy"
	imageUser    = 65532
)

// PrepareEmbedded is the first step for a proxy in this process. It drops root before the first request to a server, except in a
// transparent task, whose rules come from the servers. The caller closes the proxy.
func (s *Setup) PrepareEmbedded(ctx context.Context, env *command.Env, link *serverlink.Link, args []string) (*dataplane.Embedded, error) {
	if err := cmp.Or(s.canRedirect(), s.findEnvoy()); err != nil {
		return nil, err
	}
	hosts, err := s.openHosts()
	if err != nil {
		return nil, fmt.Errorf(`CONSUL_ECS_NAME_PORTS: %w: give this container "user": "0", and no readonlyRootFilesystem`, err)
	}
	if s.Config.BootstrapDir != "" {
		if err := s.CopyBinary(); err != nil {
			return nil, fmt.Errorf("CONSUL_ECS_BINARY_DIR: %w", err)
		}
	}

	if os.Geteuid() == 0 && !s.Config.Transparent() {
		if err := dropRoot(imageUser); err != nil { // a root without capabilities may do little more than that user
			s.Log.Warn("the sidecar keeps running as root", logging.Err, err)
		}
	}

	relays, err := dataplane.OpenRelays(ctx, applicationPorts(s.Config, s.Task), s.Config.Names.Ports, logging.Named(s.Log, "dataplane"))
	if err != nil {
		return nil, err
	}
	return &dataplane.Embedded{
		Link:   link,
		Token:  s.token.Owner,
		CA:     s.Config.GRPCCA,
		Hosts:  hosts,
		Args:   args,
		Relays: relays,
		Env:    env,
		Log:    s.Log,

		Registration: s.proxy.Service,
	}, nil
}

// openHosts marks and opens the hosts file. It returns nil for a task without names.
func (s *Setup) openHosts() (*hostsfile.File, error) {
	if len(s.Config.Names.Ports) == 0 {
		return nil, nil
	}
	if err := hostsfile.Mark(s.host.hosts, s.Task.ID()); err != nil {
		return nil, err
	}
	return hostsfile.Open(s.host.hosts, s.Task.ID())
}

// ConfigureEmbedded sets the proxy's Config, and redirects the traffic of a transparent task.
func (s *Setup) ConfigureEmbedded(ctx context.Context, proxy *dataplane.Embedded) error {
	if err := s.readRules(ctx); err != nil {
		return err
	}

	proxy.Config = s.dataplaneConfig()
	if s.Config.Envoy {
		proxy.Config.Envoy.ExecutablePath = envoyProgram
	}
	cert, key := s.Getenv(api.HTTPClientCert), s.Getenv(api.HTTPClientKey)
	if cert != "" && key != "" {
		proxy.Config.Consul.TLS.CertFile = cert
		proxy.Config.Consul.TLS.KeyFile = key
	}
	if s.rules == nil {
		return nil
	}

	proxy.Link.CloseIdle() // the rules redirect the sockets that root has opened
	redirectErr := s.redirect(s.rules)
	return errors.Join(redirectErr, dropRoot(dataplaneUser)) // the cleanup after an error needs that user too
}

// findEnvoy returns an error if the task needs Envoy, and the image lacks it.
func (s *Setup) findEnvoy() error {
	if !s.Config.Envoy || s.Getenv("DP_ENVOY_EXECUTABLE_PATH") != "" {
		return nil
	}
	if _, err := exec.LookPath(envoyProgram); err != nil {
		return fmt.Errorf("CONSUL_ECS_PROXY: %w: use the image consul-ecs-envoy", err)
	}
	return nil
}
