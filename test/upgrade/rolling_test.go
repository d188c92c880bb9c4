//go:build ci || release

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// settingsDir has the configuration files with every documented setting of the releases.
const settingsDir = "../../internal/agent/config/testdata/released"

// Servers are upgraded one at a time while a client agent of the last release writes. Then the client agent is upgraded.
func TestRollingUpgrade(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	c := startWithEverySetting(t)
	await(t, "a snapshot with the command line of this commit", func() error {
		return run(t.TempDir(), currentBinary(), "snapshot", "save", "-http-addr", c.Servers[0].HTTP, "-token", cluster.Management, "backup.snap")
	})
	w := startWriter(t, clientOf(c.Clients[0]))
	w.awaitMore(t)
	for _, server := range c.Servers {
		upgrade(t, server)
		awaitHealthy(t, server)
		w.awaitMore(t)
	}
	acknowledged, failures := w.stop()
	upgrade(t, c.Clients[0])
	awaitEqualStates(t, c.Servers)

	for _, server := range c.Servers {
		await(t, "SAFETY: "+server.Name+" has lost acknowledged writes", func() error {
			return findWrites(clientOf(server), acknowledged)
		})
	}
	if limit := 2 * len(c.Servers); len(failures) > limit {
		t.Errorf("%d writes failed, want at most %d: %v", len(failures), limit, errors.Join(failures...))
	}
	t.Logf("%d writes acknowledged, %d failed", len(acknowledged), len(failures))
}

func clientOf(a *cluster.Agent) client { return client{addr: a.HTTP, token: cluster.Management} }

// startWithEverySetting starts three servers and a client agent of the last release, with every setting that it documents.
func startWithEverySetting(t *testing.T) *cluster.Cluster {
	t.Helper()
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: lastBinary(t), Servers: 3, Clients: 1})
	must(t, err)
	agents := slices.Concat(c.Servers, c.Clients)
	t.Cleanup(func() {
		c.Close()
		for _, a := range agents {
			if t.Failed() {
				t.Logf("%s printed:\n%s", a.Name, a.Log())
			}
		}
	})
	for _, a := range agents {
		// The agent's own file has its addresses and keys, and turns DNS off. The cluster waits for a log line at INFO.
		last := filepath.Join(a.Dir, "last.hcl")
		must(t, os.WriteFile(last, []byte(`ports { dns = 8600 } log_level = "INFO"`), 0o600))
		a.ConfigFiles = slices.Concat(writeSettings(t, c, a), a.ConfigFiles, []string{last})
	}
	must(t, c.Start())
	clientOf(c.Clients[0]).awaitWritable(t)
	awaitHealthy(t, c.Servers[0])
	return c
}

// writeSettings writes the files of settingsDir that apply to an agent, and returns their paths.
func writeSettings(t *testing.T, c *cluster.Cluster, a *cluster.Agent) (paths []string) {
	t.Helper()
	caDir := filepath.Join(a.Dir, "cas")
	files := agentproc.Files{CA: filepath.Join(caDir, "ca.pem"), Cert: filepath.Join(a.Dir, "c.pem"), Key: filepath.Join(a.Dir, "k.pem")}
	must(t, os.Mkdir(caDir, 0o700))
	must(t, os.WriteFile(files.CA, c.CA.Cert, 0o600))
	must(t, files.WriteCertificate(c.CA, ca.ServerNames{}, time.Hour))
	ip, _, err := net.SplitHostPort(a.HTTP)
	must(t, err)
	values := strings.NewReplacer("@DIR@", filepath.Join(a.Dir, "data"), "@IP@", ip, "@ID@", uuid.New(),
		"@CA@", files.CA, "@CAS@", caDir, "@CERT@", files.Cert, "@KEY@", files.Key, archiveToken, cluster.Management)

	names := []string{"agent", "client"}
	if a.Server {
		names[1] = "server"
	}
	for _, name := range append(names, releases[1:]...) { // The first two files have the settings of the first release.
		text, err := os.ReadFile(filepath.Join(settingsDir, name+".hcl"))
		must(t, err)
		path := filepath.Join(a.Dir, "released-"+name+".hcl")
		must(t, os.WriteFile(path, []byte(values.Replace(string(text))), 0o600))
		paths = append(paths, path)
	}
	return paths
}

// upgrade restarts an agent with the binary of this commit, and the same configuration and data.
func upgrade(t *testing.T, a *cluster.Agent) {
	t.Helper()
	must(t, a.Stop())
	a.Use(currentBinary())
	must(t, a.Start())
	clientOf(a).awaitWritable(t)
}

// awaitHealthy waits until the cluster can lose a server.
func awaitHealthy(t *testing.T, server *cluster.Agent) {
	t.Helper()
	await(t, "autopilot", func() error {
		var health struct {
			Healthy          bool
			FailureTolerance int
		}
		err := clientOf(server).get("operator/autopilot/health", &health)
		if err == nil && (!health.Healthy || health.FailureTolerance < 1) {
			err = fmt.Errorf("health is %+v", health)
		}
		return err
	})
}

// writer writes the keys up/1, up/2 and so on, each with its number as the value.
type writer struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	acknowledged []string   // numbers
	failures     []error
}

func startWriter(t *testing.T, c client) *writer {
	ctx, cancel := context.WithCancel(t.Context())
	w := &writer{cancel: cancel}
	w.done.Go(func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for n := 1; ctx.Err() == nil; n++ {
			number := strconv.Itoa(n)
			err := c.put("kv/up/"+number, number)
			w.mu.Lock()
			if err != nil {
				w.failures = append(w.failures, err)
			} else {
				w.acknowledged = append(w.acknowledged, number)
			}
			w.mu.Unlock()
			<-tick.C
		}
	})
	t.Cleanup(w.done.Wait)
	return w
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acknowledged)
}

// awaitMore waits for more writes than the raft_snapshot_threshold of the settings.
func (w *writer) awaitMore(t *testing.T) {
	t.Helper()
	want := w.count() + 120
	await(t, "writes through the client agent", func() error {
		if got := w.count(); got < want {
			return fmt.Errorf("%d acknowledged, want %d", got, want)
		}
		return nil
	})
}

func (w *writer) stop() (acknowledged []string, failures []error) {
	w.cancel()
	w.done.Wait()
	return w.acknowledged, w.failures
}

// findWrites returns an error unless the server's own state has these writes of a writer.
func findWrites(server client, numbers []string) error {
	var pairs []struct {
		Key   string
		Value []byte
	}
	if err := server.get("kv/up/?recurse&stale", &pairs); err != nil {
		return err
	}
	stored := map[string]string{}
	for _, pair := range pairs {
		stored[pair.Key] = string(pair.Value)
	}
	for _, number := range numbers {
		if got := stored["up/"+number]; got != number {
			return fmt.Errorf("up/%s = %q, want %q", number, got, number)
		}
	}
	return nil
}
