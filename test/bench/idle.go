package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/lictor/lictor/internal/dev/freeport"
)

// measureAgent measures the memory of client agents that nobody uses.
func (b *bench) measureAgent(ctx context.Context) error {
	for _, s := range b.sides {
		ports, err := freeport.Take(3)
		if err != nil {
			return err
		}
		dir := filepath.Join(s.dir, "client")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		text, err := agentConfig(s.server, "idle", dir, ports)
		if err != nil {
			return err
		}
		file := filepath.Join(dir, "agent.hcl")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			return err
		}
		p := &process{cmd: exec.CommandContext(ctx, s.consul, "agent", "-config-file", file), addr: "127.0.0.1:" + strconv.Itoa(ports[0]), profiles: s.profiles}
		err = p.start() // a write through the agent
		if err == nil {
			err = s.addMemory(ctx, p, "agent")
		}
		p.stop()
		if err != nil {
			return err
		}
	}
	return nil
}
