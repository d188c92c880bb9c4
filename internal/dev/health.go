package dev

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/command"
)

// healthChecks are the beginnings of the health checks of the tasks, without the directory of the program.
var healthChecks = [][]string{
	{"lictor", "demo-service", "-healthy-unless"},
	{"consul-ecs", "health"},
	{"consul-ecs", "net-dial"},
	{"consul-ecs", "client", "-check"},
}

// runHealthCheck runs a command in this process if it is one of healthChecks, and reports whether it is. A process for each
// check would take 25 ms of processor time.
func (w *world) runHealthCheck(ctx context.Context, env, argv []string) (known bool, err error) {
	words := append([]string{filepath.Base(argv[0])}, argv[1:]...)
	if !slices.ContainsFunc(healthChecks, func(c []string) bool { return len(words) >= len(c) && slices.Equal(words[:len(c)], c) }) {
		return false, nil
	}
	root := &command.Command{Name: "lictor", Sub: []*command.Command{Service()}}
	if words[0] != root.Name {
		if w.opts.ECS == nil {
			return false, nil
		}
		root = w.opts.ECS()
	}
	getenv := func(name string) string {
		for _, pair := range env {
			if value, ok := strings.CutPrefix(pair, name+"="); ok {
				return value
			}
		}
		return ""
	}
	if code := command.Run(ctx, &command.Env{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Getenv: getenv}, root, words[1:]); code != 0 {
		return true, command.ExitCode(code)
	}
	return true, nil
}
