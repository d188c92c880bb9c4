//go:build ci || release

package upgrade

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
)

const rotationPath = "connect/ca/rotation"

// localKMS is a key in the local AWS, behind a proxy that counts and denies requests.
type localKMS struct {
	key   string
	env   []string // of servers
	calls atomic.Int64
	away  atomic.Bool
}

func startKMS(t *testing.T) *localKMS {
	role := awslocal.DemoServiceRole("server", "")
	role.Path, role.Permissions = "/", []awslocal.Permission{{Action: []string{"kms:*"}, Resource: []string{"*"}}}
	aws, arn := startAWS(t, role), "arn:aws:iam::"+awslocal.DemoAccount+":role/server"
	task, err := aws.StartTask(awslocal.TaskSpec{Role: arn, Cluster: "servers", Region: ecstask.Region})
	must(t, err)
	target, err := url.Parse(aws.URL())
	must(t, err)
	k := &localKMS{key: aws.CreateSigningKey(awslocal.DemoAccount, ecstask.Region)}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if k.calls.Add(1); k.away.Load() {
			http.Error(w, `{"__type":"DisabledException","message":"the key is disabled"}`, http.StatusBadRequest)
			return
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	k.env = append(awsEnv(aws), "AWS_ENDPOINT_URL_KMS="+proxy.URL, "AWS_CONTAINER_CREDENTIALS_FULL_URI="+task.CredentialsURI,
		"AWS_ACCESS_KEY_ID=", "AWS_PROFILE=", "AWS_SHARED_CREDENTIALS_FILE="+os.DevNull, "AWS_CONFIG_FILE="+os.DevNull)
	return k
}

func startCACluster(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	cfg.Dir, cfg.Servers, cfg.RaftMultiplier = t.TempDir(), 3, 2
	c, err := cluster.New(cfg)
	must(t, err)
	t.Cleanup(func() {
		c.Close()
		for _, a := range slices.Concat(c.Servers, c.Clients) {
			if t.Failed() {
				t.Logf("%s printed:\n%s", a.Name, a.Log())
			}
		}
	})
	must(t, c.Start())
	return c
}

// awaitText waits for a response that contains text, and returns it.
func awaitText(t *testing.T, a *cluster.Agent, path, text string) (body []byte) {
	t.Helper()
	await(t, text+" in "+path, func() (err error) {
		if body, err = clientOf(a).do(http.MethodGet, path, ""); err == nil && !bytes.Contains(body, []byte(text)) {
			err = fmt.Errorf("got %s", body)
		}
		return err
	})
	return body
}

func hasPrivateKey(data []byte) bool { return bytes.Contains(data, []byte("PRIVATE KEY")) }

func snapshotHasKey(t *testing.T, server *cluster.Agent) bool {
	archive, err := gzip.NewReader(bytes.NewReader(takeSnapshot(t, server)))
	must(t, err)
	data, err := io.ReadAll(archive)
	must(t, err)
	return hasPrivateKey(data)
}

func dataHasKey(t *testing.T, server *cluster.Agent) (found bool) {
	dir := os.DirFS(filepath.Join(server.Dir, "data"))
	must(t, fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(dir, path)
		found = found || hasPrivateKey(data)
		return err
	}))
	return found
}

// A new cluster with aws-kms, whose provider is away at first, and again when a server restarts.
func TestMeshCA_ProviderAway(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	kms := startKMS(t)
	kms.away.Store(true)
	c := startCACluster(t, cluster.Config{Binary: currentBinary(), Env: kms.env, Settings: fmt.Sprintf(
		"\nconnect { ca_provider = \"aws-kms\" ca_config { key_id = %q csr_max_per_second = 0 } }\n", kms.key)})
	server := c.Servers[0]
	clientOf(server).awaitWritable(t)
	awaitText(t, server, "operator/attention", "No server can sign")
	kms.away.Store(false)
	for _, s := range c.Servers {
		awaitText(t, server, rotationPath, `"`+s.Name+`","Until"`)
	}

	begun := time.Now()
	before := kms.calls.Load()
	for i := range 1000 {
		must(t, clientOf(c.Servers[i%3]).get(fmt.Sprint("agent/connect/ca/leaf/web", i), new(any)))
	}
	calls := kms.calls.Load() - before
	checks := 3 * int64(1+time.Since(begun)/time.Minute) // each server checks its provider once a minute
	if calls > checks {
		t.Errorf("%d calls to KMS during 1,000 leaves, want at most the %d periodic checks", calls, checks)
	}

	archive := takeSnapshot(t, server)
	kms.away.Store(true)
	server.Kill()
	must(t, server.Start())
	awaitText(t, server, "agent/connect/ca/leaf/restarted", "CertPEM")
	awaitText(t, server, "operator/attention", "Tasks can start for another 119 h")
	must(t, clientOf(server).put("snapshot", string(archive)))
	awaitText(t, server, "agent/connect/ca/leaf/restored", "CertPEM")

	for _, path := range []string{"connect/ca/roots", "connect/ca/configuration", rotationPath, "agent/self"} {
		if hasPrivateKey(awaitText(t, server, path, "{")) {
			t.Errorf("%s has a private key", path)
		}
	}
	if snapshotHasKey(t, server) {
		t.Error("the snapshot has a private key")
	}
	for _, s := range c.Servers {
		if s.Kill(); dataHasKey(t, s) {
			t.Errorf("the data directory of %s has a private key", s.Name)
		}
	}
}

// The data of the last release moves to aws-kms, across a change of the leader. Its client agent is not upgraded.
func TestMeshCA_RotationFromRelease(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	kms := startKMS(t)
	c := startCACluster(t, cluster.Config{Binary: lastBinary(t), Clients: 1, Env: kms.env})
	server, old := c.Servers[0], c.Clients[0]
	if !snapshotHasKey(t, server) || !dataHasKey(t, server) {
		t.Fatal("the search does not find the key of the provider consul")
	}
	rotate := func() error {
		return clientOf(server).put("connect/ca/configuration", `{"Provider":"aws-kms","EndTrust":true,"Config":{"KeyID":"`+kms.key+`"}}`)
	}
	restart := func() {
		for _, s := range c.Servers {
			s.Kill()
			s.Use(currentBinary())
		}
		for _, s := range c.Servers {
			must(t, s.Start())
		}
		clientOf(server).awaitWritable(t)
	}
	restart()
	registerProxy(t, clientOf(server), "web", "stopped", 20000, "[]") // The rotation waits for it.
	const straggler = `"Behind":[{"Kind":"proxy","Name":"stopped of web`
	await(t, "the rotation", rotate)
	awaitText(t, server, rotationPath, straggler)
	must(t, clientOf(server).put(rotationPath, `{"Action":"cancel"}`))
	awaitText(t, server, "connect/ca/configuration", `"Provider":"consul"`)

	must(t, rotate())
	restart()
	awaitText(t, server, rotationPath, straggler)
	must(t, clientOf(server).put(rotationPath, `{"Action":"continue","Phase":"publishing"}`))
	old.Kill()
	must(t, old.Start()) // needs a certificate with the new chain
	awaitText(t, old, "agent/connect/ca/leaf/web", "CertPEM")
	must(t, clientOf(server).put("catalog/deregister", `{"Node": "tasks"}`))
	if status := awaitText(t, server, rotationPath, `"Phase":"none"`); bytes.Contains(status, []byte("OldRoots")) {
		t.Errorf("the old root is still trusted: %s", status)
	}
	if snapshotHasKey(t, server) {
		t.Error("the snapshot still has a private key")
	}
}
