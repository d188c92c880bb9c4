package agent

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/command"
)

// agentWorld returns a command line whose agent command calls run.
func agentWorld(run runDaemon) clitest.Environment {
	return clitest.Environment{Root: &command.Command{Name: "consul", Sub: Commands(run)}}
}

var logTime = regexp.MustCompile(`(?m)^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z `)

const (
	testNode = "0a1b2c3d-0000-4000-8000-000000000001"
	testKey  = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
)

func TestBanner(t *testing.T) {
	for _, tc := range []struct {
		name string
		args []string
	}{
		{"agent_server", []string{"-server", "-bootstrap-expect=1", "-encrypt", testKey, "-client", "127.0.0.1 ::1",
			"-hcl", `acl { enabled = true default_policy = "deny" }`}},
		{"agent_client", []string{"-retry-join", "10.0.0.1", "-hcl", `auto_encrypt { tls = true } ports { dns = 8600 }`}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := agentWorld(func(_ context.Context, _ config.Config, o agent.Options) error {
				o.Ready()
				return nil
			})
			args := []string{"agent", "-data-dir", t.TempDir(), "-node", "srv1", "-node-id", testNode, "-bind", "10.0.0.4"}
			got := w.Run(t, append(args, tc.args...)...)
			if got.Code != 0 || got.Err != "" {
				t.Fatalf("exit code %d, stderr %q", got.Code, got.Err)
			}
			clitest.Golden(t, tc.name, logTime.ReplaceAllString(got.Out, ""))
		})
	}
}

func TestBanner_StoredKeyring(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "serf"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "serf", "local.keyring"), []byte(`["`+testKey+`"]`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		cfg  config.Config
		want string
	}{
		{config.Config{DataDir: dir}, "true"}, {config.Config{DataDir: dir, DisableKeyring: true}, "false"},
		{config.Config{DataDir: t.TempDir()}, "false"},
	} {
		var out strings.Builder
		if printBanner(&out, c.cfg); !strings.Contains(out.String(), "Gossip Encryption: "+c.want) {
			t.Errorf("banner = %s, want Gossip Encryption: %s", &out, c.want)
		}
	}
}

func TestAgent_ExitCodes(t *testing.T) {
	for _, tc := range []struct {
		name  string
		run   runDaemon
		code  int
		last  string
		nolog string
	}{
		{"end without an error", func(context.Context, config.Config, agent.Options) error { return nil }, 0, "[INFO]  agent: Exit code: code=0\n", "[ERROR]"},
		{"signal", func(context.Context, config.Config, agent.Options) error { return agent.ErrStopped }, 1, "[INFO]  agent: Exit code: code=1\n", "[ERROR]"},
		{"start error", func(context.Context, config.Config, agent.Options) error { return errors.New("port taken") }, 1,
			"[ERROR] agent: Error starting agent: error=\"port taken\"\n[INFO]  agent: Exit code: code=1\n", "Error running"},
		{"later error", func(_ context.Context, _ config.Config, o agent.Options) error {
			o.Ready()
			return errors.New("disk full")
		}, 1, "[ERROR] agent: Error running agent: error=\"disk full\"\n[INFO]  agent: Exit code: code=1\n", "Error starting"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := agentWorld(tc.run).Run(t, "agent", "-dev")
			if got.Code != tc.code || got.Err != "" {
				t.Errorf("exit code %d, stderr %q", got.Code, got.Err)
			}
			out := logTime.ReplaceAllString(got.Out, "")
			if !strings.HasSuffix(out, tc.last) || strings.Contains(out, tc.nolog) {
				t.Errorf("printed %q, want it to end in %q", out, tc.last)
			}
		})
	}
}

// Standard output is often a log file.
func TestAgent_FullDisk(t *testing.T) {
	full, err := os.Open(os.DevNull) // every write to it fails
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	w := agentWorld(func(context.Context, config.Config, agent.Options) error { return nil })
	env := &command.Env{Out: full, Err: io.Discard, Getenv: func(string) string { return "" }}
	if code := command.Run(t.Context(), env, w.Root, []string{"agent", "-dev"}); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestAgent_WarnsOfLocalConfigInTheEnvironment(t *testing.T) {
	w := agentWorld(func(context.Context, config.Config, agent.Options) error { return nil })
	w.Env = map[string]string{"CONSUL_LOCAL_CONFIG": "{}"}
	if got := w.Run(t, "agent", "-dev"); !strings.Contains(got.Out, "CONSUL_LOCAL_CONFIG is ignored") {
		t.Errorf("printed %s", got.Out)
	}
}

func TestAgent_Errors(t *testing.T) {
	bad := clitest.File(t, "bad.hcl", "bogus_key = 1")
	for _, tc := range []struct {
		name string
		args []string
		want string
	}{
		{"nothing configured", nil, "==> data_dir cannot be empty\n"},
		{"unknown key", []string{"-config-file", bad}, "==> failed to parse " + bad + ": 1 error occurred:\n\t* invalid config key bogus_key\n\n\n"},
		{"both bootstrap forms", []string{"-data-dir=/d", "-server", "-bind=127.0.0.1", "-bootstrap", "-bootstrap-expect=2"},
			"==> 'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive\n"},
		{"a file as data directory", []string{"-data-dir", bad, "-bind=127.0.0.1"}, "==> data_dir: mkdir " + bad + ": not a directory\n"},
		{"an invalid log file", []string{"-dev", "-log-file", bad + "/x.log"}, "==> mkdir " + bad + ": not a directory\n"},
		{"an invalid PID file", []string{"-dev", "-pid-file", bad + "/pid"}, "==> pid_file: open " + bad + "/pid: not a directory\n"},
		{"arguments", []string{"-dev", "extra"},
			"==> unexpected arguments: extra\nThis command accepts only options; a value with spaces needs quotes.\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := agentWorld(func(context.Context, config.Config, agent.Options) error {
				t.Error("the agent ran")
				return nil
			})
			if got := w.Run(t, append([]string{"agent"}, tc.args...)...); got.Code != 1 || got.Out != "" || got.Err != tc.want {
				t.Errorf("got %+v, want %q", got, tc.want)
			}
		})
	}
	got := agentWorld(nil).Run(t, "agent", "-bogus")
	if got.Code != 1 || !strings.HasPrefix(got.Err, "==> error parsing flags: flag provided but not defined: -bogus\n") {
		t.Errorf("unknown flag: %+v", got)
	}
}

// TestReload_SameSources changes a configuration file and sends SIGHUP.
func TestReload_SameSources(t *testing.T) {
	file := clitest.File(t, "a.hcl", `log_level = "error"`)
	pid := filepath.Join(t.TempDir(), "pid")
	w := agentWorld(func(_ context.Context, cfg config.Config, o agent.Options) error {
		if text, err := os.ReadFile(pid); err != nil || string(text) != strconv.Itoa(os.Getpid()) {
			t.Errorf("pid file: %q, %v", text, err)
		}
		if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
			return err
		}
		if s := <-o.Signals; s != syscall.SIGHUP {
			t.Errorf("got signal %v", s)
		}
		if err := os.WriteFile(file, []byte(`log_level = "warn" acl { tokens { master = "m" } }`), 0o600); err != nil {
			return err
		}
		next, err := o.Reload()
		if err != nil {
			return err
		}
		if next.Log.Level != "warn" || next.NodeName != cfg.NodeName {
			t.Errorf("after the reload: level %q, node %q", next.Log.Level, next.NodeName)
		}
		if err := os.WriteFile(file, []byte(`log_level = 5`), 0o600); err != nil {
			return err
		}
		if _, err := o.Reload(); err == nil {
			t.Error("a broken file was reloaded")
		}
		if err := o.SetLevel("info"); err != nil {
			return err
		}
		o.Log.Info("now shown")
		return nil
	})
	got := w.Run(t, "agent", "-dev", "-node", "n1", "-config-file", file, "-pid-file", pid)
	if got.Code != 0 || !strings.Contains(got.Out, "[INFO]  now shown\n") {
		t.Errorf("got %+v", got)
	}
	if _, err := os.Stat(pid); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the pid file is still there: %v", err)
	}
}
