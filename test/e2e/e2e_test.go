// Package e2e tests the built binaries like a user: the scripts in testdata run them as real processes, with a real
// server and a local AWS.
package e2e

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// binaries returns the directory of the built commands.
func binaries() string { return programs.Dir("cmd/consul", "cmd/consul-ecs", "cmd/lictor") }

// TestMain adds commands for scripts.
func TestMain(m *testing.M) {
	testscript.Main(builder{m}, map[string]func(){"bearer": bearerCommand, "fetch": fetchCommand, "strangers": loadClientsCommand})
}

// builder runs the tests with the built commands.
type builder struct{ *testing.M }

// Run runs the tests and returns the exit code.
func (b builder) Run() int {
	if signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP, but tests need its default action in child processes
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	testkit.RaiseParallel(5)
	return programs.Run(b.M)
}

func TestScripts(t *testing.T) {
	tier.In(t, "unit", "ci:e2e")
	runScripts(t, "testdata")
}

// Each of these scripts starts the whole system. The job e2e runs only the tour of lictor dev.
func TestDev_Scripts(t *testing.T) {
	tier.In(t, "release:dev")
	runScripts(t, "testdata/dev")
}

func runScripts(t *testing.T, dir string) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:                 dir,
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("PATH", binaries()+string(filepath.ListSeparator)+env.Getenv("PATH"))
			env.Setenv("NET", fmt.Sprintf("127.%d.%d", 64+os.Getpid()/256%128, os.Getpid()%256)) // reserved for this process, for agents with default ports
			env.Setenv("CONSUL_HTTP_ADDR", "127.0.0.1:1")                                        // until a script starts a server, so that tests never use a Consul of this machine
			env.Setenv("ENVOY", installed.Find("envoy"))
			env.Setenv("AWS_EC2_METADATA_DISABLED", "true")
			env.Values[scriptStateKey{}] = &scriptState{}
			return nil
		},
		Condition: func(name string) (bool, error) {
			switch name {
			case "ci":
				return tier.CI.Enabled(), nil
			case "envoy":
				return installed.Find("envoy") != "", nil
			case "root":
				return os.Geteuid() == 0, nil
			}
			return false, fmt.Errorf("unknown condition %q", name)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"aws":         cmdAWS,
			"task":        cmdTask,
			"fault":       cmdFault,
			"server":      cmdServer,
			"agent":       cmdAgent,
			"freeports":   cmdFreePorts,
			"capture":     cmdCapture,
			"secrets":     cmdSecrets,
			"nosecrets":   cmdNoSecrets,
			"get":         cmdGet,
			"call":        cmdCall,
			"signal":      cmdSignal,
			"serverlog":   cmdServerLog,
			"logintokens": cmdLoginTokens,
			"mode":        cmdMode,
			"audited":     cmdAudited,
			"backend":     cmdBackend,
			"reaches":     cmdReaches,
			"hold":        cmdHold,
			"shows":       cmdShows,
			"paste":       cmdPaste,
			"page":        cmdPage,
			"commands":    cmdCommands,
			"example":     cmdExample,
		},
	})
}
