package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
)

const (
	idleTime   = 10 * time.Second
	unmapCycle = 30 * time.Second // idle agents unmap their executable so often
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
			err = s.addMeanMemory(ctx, p, "agent", "agent-private")
		}
		p.stop()
		if err != nil {
			return err
		}
	}
	return nil
}

// addMeanMemory adds the mean resident memory of an idle agent, and of it the private memory, from one unmapping of its
// executable to the next.
func (s *side) addMeanMemory(ctx context.Context, p *process, resident, private string) error {
	if err := settleMemory(ctx, p); err != nil {
		return err
	}
	const samples = 60
	var sum, privateSum int
	for range samples {
		anonymous, all, err := p.memory()
		if err != nil {
			return err
		}
		sum, privateSum = sum+all, privateSum+anonymous
		time.Sleep(unmapCycle / samples)
	}
	s.add(resident, float64(sum)/samples/(1<<20))
	s.add(private, float64(privateSum)/samples/(1<<20))
	return p.profile(resident, "heap")
}

// measureDev measures the processors that lictor dev and its processes use between a start without the tour and its end.
// Builds that cannot start it without the tour have no figure.
func (b *bench) measureDev(ctx context.Context) error {
	for _, s := range b.sides {
		if s.lictor == "" {
			continue
		}
		if usage, _ := exec.CommandContext(ctx, s.lictor, "dev", "-h").CombinedOutput(); !bytes.Contains(usage, []byte("-tour")) {
			continue
		}
		used, err := devIdle(s.lictor)
		if err != nil {
			return fmt.Errorf("%s dev: %w", s.lictor, err)
		}
		s.add("dev", used)
	}
	return nil
}

func devIdle(lictor string) (float64, error) {
	ports, err := freeport.Take(3)
	if err != nil {
		return 0, err
	}
	p := &agentproc.Process{Keep: 20, Cmd: exec.Command(lictor, "dev", "-tour=false",
		"-http-port", strconv.Itoa(ports[0]), "-https-port", strconv.Itoa(ports[1]), "-dns-port", strconv.Itoa(ports[2]))}
	if err := p.Start(); err != nil {
		return 0, err
	}
	defer func() {
		_ = p.Cmd.Process.Signal(syscall.SIGTERM)
		<-p.Done
	}()
	if err := p.Await("try.txt", 1); err != nil { // the last line names this file
		return 0, err
	}
	time.Sleep(idleTime) // until health checks have their first results
	before, began := familyTime(p.Cmd.Process.Pid), time.Now()
	time.Sleep(idleTime)
	return (familyTime(p.Cmd.Process.Pid) - before).Seconds() / time.Since(began).Seconds(), nil
}

// familyTime returns the processor time of a process and all its descendants, including those that have ended.
func familyTime(pid int) (sum time.Duration) {
	for _, member := range family(pid) {
		t, _ := timesOf(member, 4) // a process that has just ended counts for its parent
		sum += t
	}
	return sum
}
