package taskrun

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/tier"
)

// Isolated tasks provide everything that the start-up script of the guide uses.
func TestIsolatedTasks(t *testing.T) {
	t.Parallel()
	n := network(t)
	if n == nil {
		return
	}
	existing := func() (paths []string) { // a machine with Consul may have some of these paths
		for _, path := range []string{"/consul", "/consul/hostname", "/bin/consul-inject", "/usr/bin/mine"} {
			if _, err := os.Stat(path); err == nil {
				paths = append(paths, path)
			}
		}
		return paths
	}
	before := existing()
	w := newWorld(t, Options{Network: n})
	binary := filepath.Join(t.TempDir(), "consul")
	if err := os.WriteFile(binary, []byte("#!/bin/sh\necho binary\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	w.runner.options.Images["consul"] = Image{EntryPoint: []string{"/bin/sh", "-ec"}, Files: map[string]string{"/bin/consul": binary}}
	w.runner.options.Images["helper"] = Image{EntryPoint: []string{"/bin/sh", "-ec"}, Path: []string{"/bin/consul-inject"}}
	d := w.parse(`"volumes":[{"name":"consul_data"},{"name":"consul_binary"}],"containerDefinitions":[
		{"name":"consul-client","image":"consul","essential":true,
		 "command":["hostname > /consul/hostname; touch /usr/bin/mine; echo $$ > /dev/stdout; cp /bin/consul /bin/consul-inject/consul; exec tail -f /dev/null"],
		 "mountPoints":[{"sourceVolume":"consul_data","containerPath":"/consul"},{"sourceVolume":"consul_binary","containerPath":"/bin/consul-inject"}]},
		{"name":"mesh-init","image":"helper","essential":false,
		 "command":["until consul; do :; done; cat /consul/hostname; test ! -e /usr/bin/mine; ! touch /consul/x"],
		 "dependsOn":[{"containerName":"consul-client","condition":"START"}],
		 "mountPoints":[{"sourceVolume":"consul_data","containerPath":"/consul","readOnly":true},{"sourceVolume":"consul_binary","containerPath":"/bin/consul-inject","readOnly":true}]}]`)
	var tasks []*Task
	for range 2 {
		task, err := w.runner.Run(Spec{Definition: d, Region: region})
		if err != nil {
			t.Fatal(err)
		}
		tasks = append(tasks, task)
	}
	for _, task := range tasks {
		if err := task.Await(w.ctx, "mesh-init", taskdef.ConditionSuccess); err != nil {
			t.Fatalf("%v: %s", err, task.Log("mesh-init"))
		}
		want := "binary\n" + awslocal.Hostname(task.IPv4, region) + "\n"
		if got := task.Log("mesh-init"); !strings.HasSuffix(got, want) && !strings.Contains(got, want+"touch: ") {
			t.Errorf("mesh-init wrote %q, want %q", got, want)
		}
	}
	if after := existing(); !slices.Equal(after, before) {
		t.Errorf("paths of the tasks on this machine were %q, and are %q", before, after)
	}
	w.connected(tasks[0].host, "127.0.0.1:8500", tasks[0].DialContext)
	w.connected(tasks[1].host, "127.0.0.1:8500", tasks[1].DialContext)
	w.connected(tasks[0].host, tasks[0].IPv4+":8301", tasks[1].DialContext)
	w.connected(tasks[1].host, tasks[1].IPv4+":8301", new(net.Dialer).DialContext)
	for _, addr := range n.Addrs() {
		w.connected(&host{ns: n.self}, addr+":0", tasks[0].DialContext)
	}
	l, err := tasks[0].host.listen(":80")
	if err != nil {
		t.Fatalf("an application cannot have port 80: %v", err)
	}
	defer l.Close()
	if _, err := n.Cut(tasks[0]); err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		if got := w.metadata(task).DesiredStatus; got != awslocal.Running {
			t.Errorf("DesiredStatus = %q during a cut, want RUNNING", got)
		}
	}
	for _, task := range tasks {
		task.Kill()
		<-task.Done()
		if got := task.Log("consul-client"); got != "1\n" {
			t.Errorf("the agent's process is %q, want 1", got)
		}
	}
}

// As on Fargate, only root binds ports below 1024, unless a container of the task has the kernel parameter.
func TestLowPorts(t *testing.T) {
	tier.In(t, "unit", "release:local-aws")
	t.Parallel()
	n := network(t)
	if n == nil {
		t.Skip("tasks cannot be isolated on this machine")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, Options{Network: n})
	w.runner.options.Images["listener"] = Image{
		User: "65532", Files: map[string]string{"/bin/listener": self}, Environment: []string{listenVariable + "=127.0.0.1:80"},
		EntryPoint: []string{"/bin/listener"},
	}
	for fields, allowed := range map[string]bool{
		``: false, `,"user":"5995:0"`: false, `,"user":"0"`: true,
		`,"systemControls":[{"namespace":"net.ipv4.ip_unprivileged_port_start","value":"81"}]`: false,
		`,"systemControls":[{"namespace":"net.ipv4.ip_unprivileged_port_start","value":"0"}]`:  true,
	} {
		task, err := w.runner.Run(Spec{Definition: w.parse(`"containerDefinitions":[{"name":"a","image":"listener"` + fields + `}]`),
			Region: region})
		if err != nil {
			t.Fatal(err)
		}
		<-task.Done()
		want := map[bool]string{true: "listening", false: "permission denied"}[allowed]
		if got := task.Log("a"); !strings.Contains(got, want) {
			t.Errorf("container with %s wrote %q, want %q", fields, got, want)
		}
	}
}

// listenVariable makes the test binary listen on an address and exit.
const listenVariable = "TASKRUN_TEST_LISTEN"

func TestMain(m *testing.M) {
	if addr := os.Getenv(listenVariable); addr != "" {
		if _, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		fmt.Println("listening")
		return
	}
	m.Run()
}

// connected listens on an address of a host and connects to it with dial.
func (w *world) connected(h *host, addr string, dial func(context.Context, string, string) (net.Conn, error)) {
	w.Helper()
	l, err := h.listen(addr)
	if err != nil {
		w.Fatal(err)
	}
	defer l.Close()
	conn, err := dial(w.ctx, "tcp", l.Addr().String())
	if err != nil {
		w.Errorf("dial %s: %v", addr, err)
		return
	}
	_ = conn.Close()
}

func TestUnescape(t *testing.T) {
	for escaped, want := range map[string]string{"/a": "/a", `/a\040b`: "/a b", `/a\134040`: `/a\040`, `/a\9`: `/a\9`, `/a\`: `/a\`} {
		if got := unescape(escaped); got != want {
			t.Errorf("%s: got %q, want %q", escaped, got, want)
		}
	}
}

func TestForward(t *testing.T) {
	t.Parallel()
	n := network(t)
	if n == nil {
		return
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			_, _ = io.Copy(conn, conn)
			_ = conn.Close()
		}
	}()
	w := newWorld(t, Options{Network: n, Forward: []string{l.Addr().String()}})
	task, _ := w.run(`{"name":"app","command":["tail -f /dev/null"]}`)
	conn, err := task.DialContext(w.ctx, "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	answer := make([]byte, 5)
	if _, err = conn.Write([]byte("hello")); err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	if err != nil || string(answer) != "hello" {
		t.Errorf("got %q, %v", answer, err)
	}
	task.Kill()
	w.ended(task)
}
