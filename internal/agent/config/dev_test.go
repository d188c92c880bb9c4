package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestLoad_DevClient(t *testing.T) {
	dir := write(t, map[string]string{"local.json": `{"server": false}`}) // the image's CONSUL_LOCAL_CONFIG
	for _, args := range [][]string{{"-server=false"}, {"-hcl", "server = false"}, {"-config-dir", dir}} {
		c, warnings, err := Load(sources(t, append(args, "-dev", "-retry-join", "127.0.0.1:8301")...))
		if err != nil || c.Server || c.Bootstrap || !c.Dev || !c.LeaveOnTerminate || len(warnings) > 0 {
			t.Errorf("Load(%q) = server %t, bootstrap %t, %q, %v, want a client", args, c.Server, c.Bootstrap, warnings, err)
		}
	}
}

func TestLoad_DevYieldsGRPCPorts(t *testing.T) {
	for ports, want := range map[string][2]int{
		"grpc = 8503":                 {8503, -1},
		"grpc_tls = 8502":             {-1, 8502},
		"grpc = 8503 grpc_tls = 8502": {8503, 8502},
		"grpc = 8502":                 {8502, 8503},
	} {
		c, _, err := Load(sources(t, "-dev", "-hcl", "ports { "+ports+" }"))
		if got := [2]int{c.Ports.GRPC, c.Ports.GRPCTLS}; err != nil || got != want {
			t.Errorf("with %s the ports are %v, %v, want %v", ports, got, err, want)
		}
	}
}

func TestLoad_DevConflicts(t *testing.T) {
	for _, tc := range []struct{ settings, wantErr, wantWarning string }{
		{settings: `server = false bootstrap = true`, wantErr: "'bootstrap = true' requires 'server = true'"},
		{settings: `server = false bootstrap_expect = 3`, wantErr: "'bootstrap_expect > 0' requires 'server = true'"},
		{settings: `partition = "team"`, wantErr: "-dev starts a server unless server = false"},
		{settings: `auto_encrypt { tls = true }`, wantErr: "-dev starts a server unless server = false"},
		{settings: `server = false partition = "team"`},
		{settings: `bootstrap_expect = 1`},
		{settings: `bootstrap_expect = 3`, wantWarning: "bootstrap_expect = 3 has no effect with -dev"},
		{settings: `server = false retry_join = ["consul-server"]`, wantWarning: "set bind_addr"},
		{settings: `server = false retry_join = ["10.0.3.1"] bind_addr = "10.0.3.17"`},
		{settings: `server = false retry_join = ["localhost:8301", "::1"]`},
	} {
		_, warnings, err := Load(sources(t, "-dev", "-hcl", tc.settings))
		if (err == nil) != (tc.wantErr == "") || !strings.Contains(fmt.Sprint(err), tc.wantErr) {
			t.Errorf("with %s the error is %v, want %q", tc.settings, err, tc.wantErr)
		}
		if got := strings.Join(warnings, "\n"); (got == "") != (tc.wantWarning == "") || !strings.Contains(got, tc.wantWarning) {
			t.Errorf("with %s the warnings are %q, want %q", tc.settings, got, tc.wantWarning)
		}
	}
}
