package main

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// manyTokens is the number of tokens for memory and restarts.
const manyTokens = 50_000

// measureState fills a new server of each build, kills it, and starts it from the log; then it stops the server, which
// saves a snapshot, and starts it again.
func (b *bench) measureState(ctx context.Context) error {
	for _, s := range b.sides {
		if err := s.restarts(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *side) restarts(ctx context.Context) error {
	p, err := s.start("state", "raft_snapshot_threshold = 10000000")
	if err != nil {
		return err
	}
	defer p.stop()
	if err := fill(ctx, p, manyTokens, 0); err != nil {
		return err
	}
	before, err := p.cpu()
	if err != nil {
		return err
	}
	if err := fill(ctx, p, 0, services); err != nil {
		return err
	}
	after, err := p.cpu()
	if err != nil {
		return err
	}
	s.add("register", float64((after-before).Microseconds())/services)
	if err := s.addMemory(ctx, p, "memory"); err != nil {
		return err
	}
	_ = p.cmd.Process.Kill()
	if err := p.again(); err != nil {
		return err
	}
	fromLog, err := p.cpu()
	if err != nil {
		return err
	}
	s.add("log", fromLog.Seconds())
	if err := settle(ctx, p); err != nil {
		return err
	}
	began := time.Now()
	spent, err := p.cpu()
	if err != nil {
		return err
	}
	stopped := p.cmd
	if err := p.again(); err != nil {
		return err
	}
	took := time.Since(began)
	started, err := p.cpu()
	if err != nil {
		return err
	}
	s.add("restart", took.Seconds())
	s.cpu["restart"] = append(s.cpu["restart"], (stopped.ProcessState.UserTime() + stopped.ProcessState.SystemTime() - spent + started).Seconds())
	return s.addMemory(ctx, p, "restarted")
}

// quietTime is the time without requests before memory is measured.
const quietTime = 15 * time.Second

// addMemory adds the private memory of an idle agent.
func (s *side) addMemory(ctx context.Context, p *process, line string) error {
	time.Sleep(quietTime)
	if err := settle(ctx, p); err != nil {
		return err
	}
	private, err := p.memory()
	if err != nil {
		return err
	}
	s.add(line, float64(private)/(1<<20))
	return p.profile(line, "heap")
}

// fill creates tokens with a service identity, and services with a check each on 500 nodes.
func fill(ctx context.Context, p *process, tokens, services int) error {
	if err := each(ctx, p.addr, readers, tokens, func(c *conn, i int) error {
		_, err := c.do(http.MethodPut, "/v1/acl/token", fmt.Sprintf(`{"Description":"token %d","ServiceIdentities":[{"ServiceName":"svc-%d"}]}`, i, i%names))
		return err
	}); err != nil {
		return err
	}
	return each(ctx, p.addr, loaders, services, func(c *conn, i int) error {
		_, err := c.do(http.MethodPut, "/v1/catalog/register", registration(i, names, "ok"))
		return err
	})
}
