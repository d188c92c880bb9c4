package dev

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

func TestRunHealthCheck(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sick := filepath.Join(t.TempDir(), "sick")
	if err := os.WriteFile(sick, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	agentAddr := func(_ context.Context, env *command.Env, args []string) error {
		if env.Getenv("CONSUL_HTTP_ADDR") != args[0] {
			return command.ExitCode(2)
		}
		return nil
	}
	ecs := func() *command.Command {
		return &command.Command{Name: "consul-ecs", Sub: []*command.Command{{Name: "net-dial", Run: agentAddr}}}
	}
	address := l.Addr().String()
	for _, tc := range []struct {
		name    string
		command []string
		known   bool
		healthy bool
	}{
		{"healthy service", []string{"lictor", "demo-service", "-healthy-unless", sick + "-missing", address}, true, true},
		{"sick service", []string{"lictor", "demo-service", "-healthy-unless", sick, address}, true, false},
		{"environment of the container", []string{"/task/consul-ecs", "net-dial", "127.0.0.1:1"}, true, true},
		{"exit code", []string{"/task/consul-ecs", "net-dial", "127.0.0.1:2"}, true, false},
		{"a server instead of a check", []string{"lictor", "demo-service", address}, false, false},
		{"an agent instead of a check", []string{"/task/consul-ecs", "client"}, false, false},
		{"another program", []string{"curl", address}, false, false},
	} {
		w := &world{opts: Options{ECS: ecs}}
		known, err := w.runHealthCheck(t.Context(), []string{"CONSUL_HTTP_ADDR=127.0.0.1:1"}, tc.command)
		if known != tc.known || known && (err == nil) != tc.healthy {
			t.Errorf("%s: known %v, error %v", tc.name, known, err)
		}
	}
}
