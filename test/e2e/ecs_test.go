package e2e

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/dataplanetask"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// Names of the tasks' secrets, as in Consul's documentation.
const (
	caSecret      = "my-consul-ca-cert"
	httpsCASecret = "my-consul-https-ca-cert"
	gossipSecret  = "my-consul-gossip-key"
)

const serverPriority = -10 // as for nice

// ecsWorld is a cluster of servers and a local ECS in the same network.
type ecsWorld struct {
	*cluster
	runner *taskrun.Runner
	https  string // URL of a server
}

// taskNetwork provides hosts for servers in the network of the tasks.
type taskNetwork struct {
	*taskrun.Network
	loopback
}

func (n taskNetwork) name() string { return "a network of tasks" }

func (n taskNetwork) addr(host int) string {
	if host == 0 {
		return "127.0.0.1"
	}
	return n.Addrs()[host-1]
}

func (n taskNetwork) local(host int) string { return n.addr(host) }

// on runs f with a higher priority than the tasks, as on separate machines.
func (n taskNetwork) on(_ int, f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // without an unlock: the thread ends with the goroutine
		if err := syscall.Setpriority(syscall.PRIO_PROCESS, 0, serverPriority); err != nil {
			done <- err
			return
		}
		done <- f()
	}()
	return <-done
}

// newECS starts three servers with additional settings, and a local ECS. The test is skipped if tasks cannot be
// isolated from this machine or a required program is missing. In long runs and where everything is installed, it fails
// instead.
func newECS(t *testing.T, settings string, o taskrun.Options, programs ...string) *ecsWorld {
	t.Helper()
	return newDatacenter(t, "dc1", 3, settings, o, programs...)
}

// newDatacenter is newECS for another name of the datacenter and another number of servers.
func newDatacenter(t *testing.T, name string, servers int, settings string, o taskrun.Options, programs ...string) *ecsWorld {
	t.Helper()
	n, err := isolation(programs)
	if err != nil {
		if tier.Release.Enabled() || os.Getenv("CI") != "" {
			t.Fatalf("tasks cannot run: %v", err)
		}
		t.Skipf("no task runs here: %v", err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	w := &ecsWorld{cluster: prepareClusterIn(t, taskNetwork{Network: n}, servers, 0)}
	for _, h := range w.servers {
		w.writeServer(h, name, servers)
		h.configure(stableServers + "datacenter = \"" + name + "\"\n" + settings)
	}
	w.start(w.servers...)
	w.awaitLeader()
	w.https = "https://" + w.servers[0].addr() + ":8501"
	for name, value := range map[string]string{caSecret: string(w.authority.Cert), httpsCASecret: string(w.authority.Cert), gossipSecret: w.key} {
		if _, err := w.aws.PutSecret(awslocal.DemoAccount, region, name, value); err != nil {
			t.Fatal(err)
		}
	}
	o.Network, o.Dir = n, filepath.Join(w.dir, "tasks")
	if o.Images == nil {
		o.Images = images()
	}
	if err := os.Mkdir(o.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if host := installed.DockerHost(); host != "" {
		if o.Engine, err = taskrun.OpenEngine(t.Context(), host); err != nil {
			t.Fatal(err)
		}
		o.Images = dockerImages(o.Images)
	}
	if w.runner, err = taskrun.New(w.aws.Server, o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.runner.Close(); err != nil {
			t.Error(err)
		}
	})
	return w
}

func isolation(programs []string) (*taskrun.Network, error) {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			return nil, err
		}
	}
	return taskrun.NewNetwork()
}

// images returns the images of the documented task definition, and one of an application.
func images() map[string]taskrun.Image {
	standIn := programs.Path("test/e2e/standin")
	binary := func(name string) string { return filepath.Join(binaries(), name) }
	return map[string]taskrun.Image{
		"consul": {User: "65532", Files: map[string]string{"/bin/consul": binary("consul"), "/bin/consul-ecs": binary("consul-ecs")}},
		"consul-ecs": {
			User: "65532", EntryPoint: []string{"/bin/consul-ecs"}, Path: []string{"/bin/consul-inject"},
			Files: map[string]string{"/bin/consul-ecs": binary("consul-ecs")},
		},
		"envoy": {Files: map[string]string{"/usr/local/bin/envoy": standIn, "/usr/local/bin/nc": standIn}},
		"app":   {Files: map[string]string{"/usr/local/bin/app": standIn, "/usr/local/bin/nc": standIn}},
	}
}

// dockerImages returns images for a Docker engine: our own images as built, and test images based on them with
// additional files.
func dockerImages(all map[string]taskrun.Image) map[string]taskrun.Image {
	found := map[string]taskrun.Image{}
	for name, image := range all {
		own, _, _ := strings.Cut(path.Base(name), ":")
		switch {
		case image.Name != "":
			found[name] = image
		case own == "consul", own == "consul-ecs", own == "consul-ecs-envoy", own == "lictor":
			found[name] = taskrun.Image{Name: own}
		default:
			found[name] = taskrun.Image{Name: "consul", Files: image.Files}
		}
	}
	return found
}

// operate runs consul as the operator.
func (w *ecsWorld) operate(t *testing.T, args ...string) {
	t.Helper()
	w.servers[0].must(t, []string{"CONSUL_HTTP_TOKEN=" + w.management}, args...)
}

// lictor runs lictor as the operator and returns its standard output.
func (w *ecsWorld) lictor(t *testing.T, args ...string) []byte {
	t.Helper()
	cmd := exec.Command(filepath.Join(binaries(), "lictor"), args...)
	cmd.Env = append(os.Environ(), "CONSUL_HTTP_ADDR="+w.servers[0].http, "CONSUL_HTTP_TOKEN="+w.management)
	var out, complaints bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &complaints
	if err := cmd.Run(); err != nil {
		t.Fatalf("lictor %s: %v: %s", strings.Join(args, " "), err, &complaints)
	}
	return out.Bytes()
}

// setUp runs lictor setup with a configuration.
func (w *ecsWorld) setUp(t *testing.T, settings string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "setup.hcl")
	if err := os.WriteFile(file, []byte("accounts = [\""+awslocal.DemoAccount+"\"]\n"+settings), 0o600); err != nil {
		t.Fatal(err)
	}
	w.lictor(t, "setup", "-yes", file)
}

// decorated returns the application app.json after lictor task-definition.
func (w *ecsWorld) decorated(t *testing.T, args ...string) *taskdef.Definition {
	t.Helper()
	return w.decoratedFile(t, "app.json", args...)
}

// decoratedFile returns a task definition in testdata after lictor task-definition.
func (w *ecsWorld) decoratedFile(t *testing.T, file string, args ...string) *taskdef.Definition {
	t.Helper()
	secret := func(name string) string {
		return "arn:aws:secretsmanager:" + region + ":" + awslocal.DemoAccount + ":secret:" + name
	}
	args = append([]string{
		"task-definition", "-port", "9090", "-server-addr", w.https, "-consul-image", "consul", "-consul-ecs-image", "consul-ecs", "-envoy-image", "envoy",
		"-ca-secret", secret(caSecret), "-https-ca-secret", secret(httpsCASecret), "-gossip-key-secret", secret(gossipSecret),
		"-execution-role", "arn:aws:iam::" + awslocal.DemoAccount + ":role/execution",
		"-task-role", "arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/web",
	}, args...)
	for _, h := range w.servers {
		args = append(args, "-retry-join", h.addr())
	}
	text, err := dataplanetask.Generate(append(args, filepath.Join("testdata", "ecs", file)), func(args []string) ([]byte, error) {
		return w.lictor(t, args...), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return parseTask(t, text)
}

func parseTask(t *testing.T, text []byte) *taskdef.Definition {
	t.Helper()
	d, err := taskdef.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// fill replaces placeholders with values, given as pairs. With inJSON the values are escaped for JSON strings.
func fill(text string, inJSON bool, pairs ...string) string {
	for i := 1; inJSON && i < len(pairs); i += 2 {
		quoted, err := json.Marshal(pairs[i])
		if err != nil {
			panic(err) // strings can always be encoded
		}
		pairs[i] = string(quoted[1 : len(quoted)-1])
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

func readTestdata(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "ecs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// explain logs the states of a task's containers, and then the end of their output, if the test has failed.
func explain(t *testing.T, task *taskrun.Task, containers ...string) {
	t.Helper()
	if !t.Failed() {
		return
	}
	t.Logf("task %s at %s: %s", task.ID, task.IPv4, task.Reason())
	for _, name := range containers {
		c := task.Container(name)
		t.Logf("%s is %s, health %q, exit code %d, %d restarts: %s", name, c.Known, c.Health, c.ExitCode, c.Restarts, c.Reason)
	}
	for _, name := range containers {
		const most = 3000
		if log := task.Log(name); log != "" {
			t.Logf("the output of %s ends with:\n%s", name, log[max(0, len(log)-most):])
		}
	}
}

var taskContainers = []string{"app", "consul-client", "consul-ecs-mesh-init", "sidecar-proxy", "consul-ecs-health-sync"}

// stopped waits for the end of a task.
func stopped(t *testing.T, task *taskrun.Task, within time.Duration) {
	t.Helper()
	select {
	case <-task.Done():
	case <-time.After(within):
		t.Fatalf("task %s has not ended after %v", task.ID, within)
	}
}
