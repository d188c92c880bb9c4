package run

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

const pipelineSettings = `{"kind": "sidecar", "server_addr": "https://file", "server_id": "file-id", "https_ca_secret": "arn",
	"region": "us-west-2", "name_ports": [8080]}`

func TestFindServers_Precedence(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile(defaultFile, []byte(pipelineSettings), 0o600); err != nil {
		t.Fatal(err)
	}
	variables := map[string]string{"CONSUL_HTTP_ADDR": "https://env", "LICTOR_SERVER_ID": "env-id"}
	tunnel := map[string]string{"CONSUL_HTTP_ADDR": "http://127.0.0.1:8500", "LICTOR_CONNECTED": "own"}
	fromFile := settings{Addr: "https://file", ServerID: "file-id", CASecret: "arn", Region: "us-west-2"}

	for _, tc := range []struct {
		name, flags string
		env         map[string]string
		want        settings
	}{
		{name: "the default file", want: fromFile},
		{name: "an address excludes the default file", env: variables, want: settings{Addr: "https://env", ServerID: "env-id"}},
		{name: "the variable's ID is for its address", flags: "-http-addr https://flag", env: variables, want: settings{Addr: "https://flag"}},
		{name: "a named file overrides variables", flags: "-config lictor.json", env: variables, want: fromFile},
		{name: "a named file leads past the tunnel", flags: "-config lictor.json", env: tunnel, want: fromFile},
		{
			name: "flags override the file", flags: "-config lictor.json -ca-file ca.pem -server-id flag-id",
			want: settings{Addr: "https://file", ServerID: "flag-id", caFile: "ca.pem", Region: "us-west-2"},
		},
	} {
		var o options
		fs := flag.NewFlagSet("run", flag.ContinueOnError)
		o.register(fs)
		if err := fs.Parse(strings.Fields(tc.flags)); err != nil {
			t.Fatal(err)
		}
		tc.want.Method = aclsetup.DefaultServiceMethod
		got, err := o.findServers(&command.Env{Getenv: func(name string) string { return tc.env[name] }})
		if err != nil || got != tc.want {
			t.Errorf("%s: findServers() = %+v, %v, want %+v", tc.name, got, err, tc.want)
		}
	}
}

func TestRelays_InsideConnectOrWithFlag(t *testing.T) {
	vpc := map[string]string{"CONSUL_HTTP_ADDR": "https://servers", "CONSUL_HTTP_TOKEN": "secret"}
	tunnel := map[string]string{"CONSUL_HTTP_ADDR": "http://127.0.0.1:8500", "LICTOR_CONNECTED": "own"}
	for _, tc := range []struct {
		flags string
		env   map[string]string
		want  bool
	}{
		{env: vpc},
		{flags: "-relay", env: vpc, want: true},
		{env: tunnel, want: true},
		{flags: "-http-addr http://127.0.0.1:8500", env: tunnel, want: true},
		{flags: "-http-addr https://servers", env: tunnel},
		{flags: "-config lictor.json", env: tunnel},
	} {
		var o options
		fs := flag.NewFlagSet("run", flag.ContinueOnError)
		o.register(fs)
		if err := fs.Parse(strings.Fields(tc.flags)); err != nil {
			t.Fatal(err)
		}
		if got := o.relays(&command.Env{Getenv: func(name string) string { return tc.env[name] }}); got != tc.want {
			t.Errorf("relays() with %q and %v = %v, want %v", tc.flags, tc.env, got, tc.want)
		}
	}
}

// Each case ends before the search for credentials, since no address is set.
func TestRun_BadInput(t *testing.T) {
	t.Chdir(t.TempDir())
	wrongType := clitest.File(t, "wrong.json", `{"server_addr": {"host": "a"}}`)
	for _, tc := range []struct{ flags, want string }{
		{flags: "-upstream api:1234", want: "-service is required"},
		{flags: "-service a", want: "at least one -upstream"},
		{flags: "-service a -upstream api", want: "-upstream must be name:[ip:]port"},
		{flags: "-service a -upstream api:1234,db:5432", want: "repeat the flag"},
		{flags: "-service a -upstream api:1234", want: "put lictor connect before"},
		{flags: "-service a -upstream api:0", want: "-upstream must be name:[ip:]port"},
		{flags: "-service a -upstream api:1234 -upstream db:1234", want: "api and db both have the address 127.0.0.1:1234"},
		{flags: "-service a -upstream api:1234 -timeout 0", want: "-timeout must be positive"},
		{flags: "-service a -upstream api:1234 ./missing", want: "cannot run the program"},
		{flags: "-service a -upstream api:1234", want: "terraform output -json pipeline_settings > lictor.json"},
		{flags: "-service a -upstream api:1234 -relay", want: "-relay needs your login"},
		{flags: "-service a -upstream api:1234 -relay -profile prod", want: "pass these flags to lictor connect or lictor login"},
		{flags: "-service a -upstream api:1234 -config missing.json", want: "missing.json: no such file"},
		{flags: "-service a -upstream api:1234 -config WRONG", want: "server_addr"},
	} {
		lictor := clitest.Environment{Root: &command.Command{Name: "lictor", Sub: []*command.Command{Command()}}}
		got := lictor.Run(t, clitest.Split("run "+tc.flags, "WRONG", wrongType)...)
		if got.Code != 1 || !strings.Contains(got.Err, tc.want) {
			t.Errorf("lictor run %s = %+v, want exit code 1 and %q", tc.flags, got, tc.want)
		}
	}
}
