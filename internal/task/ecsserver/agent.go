package ecsserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	localAPI = "http://127.0.0.1:8500"
	stopTime = 15 * time.Second // after it an agent that does not stop is killed
)

// agent is what the command needs to run the server agent of a task: its secrets, its files and its API.
type agent struct {
	node     string
	filesDir string
	layers   [3]object // of the configuration: the module's, the user's and the command's
	secrets  *secrets
	out      io.Writer
	log      *slog.Logger
	ownToken logging.Secret // for requests

	client      *api.Client // of the local agent
	credentials atomic.Pointer[credentials]
	updating    sync.Mutex // held while credentials and their files change
}

type object = map[string]any

// configure loads the secrets, and writes and validates the agent's files. It returns the names of the configuration files.
func (a *agent) configure(ctx context.Context, createSecrets bool) ([]string, error) {
	c, err := a.secrets.load(ctx, createSecrets)
	if err != nil {
		return nil, err
	}
	configs, err := a.writeFiles(c)
	if err != nil {
		return nil, err
	}
	if err := a.consul(ctx, append([]string{"validate"}, configs...)...).Run(); err != nil {
		return nil, fmt.Errorf("%w (%w)", errInvalidConfig, err)
	}
	a.credentials.Store(c)
	return configs, nil
}

var errInvalidConfig = errors.New("the agent's configuration is invalid; consul validate printed the reason above")

// openClient sets client.
func (a *agent) openClient() (err error) {
	config := api.DefaultConfig()
	config.Address, config.Token, config.TokenFile = localAPI, "", ""
	a.client, err = apiclient.Open(config)
	if err != nil {
		return err
	}
	a.client.SetHeaders(http.Header{"X-Consul-Token": {a.ownToken.Reveal()}})
	return nil
}

// update changes the credentials and their files.
func (a *agent) update(change func(*credentials)) error {
	a.updating.Lock()
	defer a.updating.Unlock()
	c := *a.credentials.Load()
	change(&c)
	if _, err := a.writeFiles(&c); err != nil {
		return err
	}
	a.credentials.Store(&c)
	return nil
}

// consul returns a command of this binary. It gets SIGTERM when ctx ends.
func (a *agent) consul(ctx context.Context, args ...string) *exec.Cmd {
	self, err := os.Executable()
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Args[0], cmd.Err = "consul", errors.Join(err, cmd.Err)
	cmd.Stdout, cmd.Stderr = a.out, a.out
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, stopTime-pollInterval
	return cmd
}

// writeFiles writes the agent's certificates and configuration, and returns the names of the configuration files.
func (a *agent) writeFiles(c *credentials) (configs []string, err error) {
	path := func(name string) string { return filepath.Join(a.filesDir, name) }
	secret := object{"encrypt": string(c.gossipKey), "acl": object{"tokens": object{"initial_management": string(c.token)}}}
	files := map[string][]byte{path("ca.pem"): c.caCert, path("cert.pem"): c.server.Cert, path("key.pem"): []byte(c.server.Key)}
	for i, config := range append(a.layers[:], secret) {
		if len(config) == 0 {
			continue
		}
		name := path([]string{"module.json", "extra_config.json", "task.json", "secrets.json"}[i])
		if files[name], err = json.Marshal(config); err != nil {
			return nil, err
		}
		configs = append(configs, name)
	}
	for name, content := range files {
		if err := atomicfile.Write(name, 0o600, false, bytes.NewReader(content)); err != nil {
			return nil, err
		}
	}
	return configs, nil
}

// renewCertificates replaces the agent's certificates every day. The token and the gossip key stay.
func (a *agent) renewCertificates(ctx context.Context) {
	for wait := day; pause(ctx, wait); {
		wait = day
		if err := a.reloadCertificates(ctx); err != nil {
			a.log.Error("cannot renew the server's TLS certificate; retrying in an hour", "err", err)
			wait = time.Hour
		}
	}
}

func (a *agent) reloadCertificates(ctx context.Context) error {
	loaded, err := a.secrets.load(ctx, false)
	if err != nil {
		return err
	}
	previous := a.credentials.Load()
	if err := a.update(func(c *credentials) { c.caCert, c.server = loaded.caCert, loaded.server }); err != nil {
		return err
	}
	if err := a.client.Agent().Reload(); err != nil { // the status line reports the certificate that the agent still uses
		return errors.Join(err, a.update(func(c *credentials) { c.caCert, c.server = previous.caCert, previous.server }))
	}
	return nil
}

func (a *agent) health(ctx context.Context) (*api.OperatorHealthReply, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return a.client.Operator().AutopilotServerHealth(new(api.QueryOptions).WithContext(ctx))
}

func (a *agent) isLeader(health *api.OperatorHealthReply) bool {
	for _, server := range health.Servers {
		if server.Leader {
			return server.Name == a.node
		}
	}
	return false
}

func (a *agent) get(ctx context.Context, path, partition string, out any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err := a.client.Raw().Query(path, out, (&api.QueryOptions{Partition: partition}).WithContext(ctx))
	return err
}

// agentResponds returns nil for any response of the local agent, with or without a leader.
func agentResponds(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, localAPI+"/v1/status/ready", nil)
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	return res.Body.Close()
}
