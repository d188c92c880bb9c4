package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// value is the value of written keys.
const value = "a value of some hundred bytes, as keys often have: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"

const management = "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"

// process is a server under test.
type process struct {
	cmd  *exec.Cmd
	addr string // host:port of HTTP
	grpc string // of gRPC
	dns  string // of DNS

	profiles string // directory for profiles; empty for none
}

const profileTime = 5 * time.Second

// profile saves a profile of the process in <profiles>/<name>. The process has to serve profiles.
func (p *process) profile(name, kind string) error {
	if p.profiles == "" {
		return nil
	}
	req, err := http.NewRequest(http.MethodGet, "http://"+p.addr+"/debug/pprof/"+kind, nil)
	if err != nil {
		return err
	}
	req.Header.Set("X-Consul-Token", management)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	out, err := os.Create(filepath.Join(p.profiles, name))
	if err != nil {
		return err
	}
	_, err = io.Copy(out, res.Body)
	return errors.Join(err, out.Close())
}

// while saves a CPU profile of the process while work runs.
func (p *process) while(name string, work func() error) error {
	if p.profiles == "" {
		return work()
	}
	taken := make(chan error, 1)
	go func() { taken <- p.profile(name, "profile?seconds="+strconv.Itoa(int(profileTime.Seconds()))) }()
	time.Sleep(200 * time.Millisecond) // until the profile has started
	return errors.Join(work(), <-taken)
}

// startServer starts a single server with the default policy deny, a data directory and additional settings.
func startServer(dir, binary, more string) (*process, error) {
	var ports [5]int
	for i := range ports {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		ports[i] = l.Addr().(*net.TCPAddr).Port
		_ = l.Close()
	}
	config := filepath.Join(dir, "server.hcl")
	text := fmt.Sprintf(`
server = true
bootstrap = true
node_name = "srv1"
bind_addr = "127.0.0.1"
data_dir = %q
log_level = "error"
limits { http_max_conns_per_client = 8192 }
ports { http = %d server = %d serf_lan = %d serf_wan = -1 dns = %d grpc = %d grpc_tls = -1 }
connect { enabled = true }
addresses { grpc = "127.0.0.1" }

acl {
  enabled = true
  default_policy = "deny"
  tokens {
    initial_management = %[7]q
    dns = %[7]q
  }
}
%[8]s
`, filepath.Join(dir, "data"), ports[0], ports[1], ports[2], ports[4], ports[3], management, more)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return nil, err
	}
	p := &process{cmd: exec.Command(binary, "agent", "-config-file", config), addr: net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[0])), grpc: net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[3])),
		dns: net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[4]))}
	return p, p.start()
}

// start starts the process and waits for a successful write.
func (p *process) start() error {
	p.cmd.Stderr = os.Stderr
	if err := p.cmd.Start(); err != nil {
		return err
	}
	return p.awaitWrite()
}

// again restarts the process with its data.
func (p *process) again() error {
	p.stop()
	p.cmd = exec.Command(p.cmd.Path, p.cmd.Args[1:]...)
	return p.start()
}

// awaitWrite waits for a successful write.
func (p *process) awaitWrite() error {
	deadline := time.Now().Add(time.Minute)
	for {
		err := func() error {
			c, err := dial(p.addr)
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.do("PUT", "/v1/kv/bench/key", value)
			return err
		}()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (p *process) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	_ = p.cmd.Wait()
}

// cpu returns the total processor time of the process.
func (p *process) cpu() (time.Duration, error) { return cpuTime(p.cmd.Process.Pid) }

// cpuTime returns the sum of utime and stime of a process, see proc(5).
func cpuTime(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), ") ") // skips the name
	all := strings.Fields(rest)
	if len(all) < 15 {
		return 0, fmt.Errorf("stat of the process has %d fields", len(all))
	}
	ticks := 0
	for _, f := range all[11:13] {
		n, err := strconv.Atoi(f)
		if err != nil {
			return 0, err
		}
		ticks += n
	}
	const tick = 10 * time.Millisecond
	return time.Duration(ticks) * tick, nil
}

// memory returns the private memory in bytes: without mapped files such as the executable, which the kernel can reclaim.
func (p *process) memory() (int, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "\nRssAnon:")
	var kib int
	_, err = fmt.Sscan(rest, &kib)
	return kib << 10, err
}

// liveMemory returns the size of all objects and stacks in bytes, without garbage: how much of that is resident depends on the time since
// the last collection.
func (p *process) liveMemory() (sum int, err error) {
	var text []byte
	for range 3 { // each collection halves unused stacks
		req, err := http.NewRequest(http.MethodGet, "http://"+p.addr+"/debug/pprof/heap?gc=1&debug=1", nil)
		if err != nil {
			return 0, err
		}
		req.Header.Set("X-Consul-Token", management)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, err
		}
		text, err = io.ReadAll(res.Body)
		_ = res.Body.Close()
		if err != nil {
			return 0, err
		}
	}
	for _, name := range []string{"HeapAlloc", "Stack"} {
		_, rest, _ := strings.Cut(string(text), "\n# "+name+" = ")
		size := 0
		if _, err := fmt.Sscan(rest, &size); err != nil {
			return 0, fmt.Errorf("%s in the heap profile: %w", name, err)
		}
		sum += size
	}
	return sum, nil
}

// machineLoad describes the other load on the machine.
func machineLoad() string {
	text, _ := os.ReadFile("/proc/loadavg")
	fields := strings.Fields(string(text))
	return strings.Join(fields[:min(len(fields), 3)], " ")
}
