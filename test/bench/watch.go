package main

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"os"
	"time"
)

// crowd is a set of clients with blocking queries for the service svc-0.
type crowd struct {
	p       *process
	names   int // number of services, of which the first is watched
	request string
	writer  *conn
	conns   []*conn
}

// join connects clients to a server with instances of a number of services. With gzip they accept compressed responses,
// as the published client does.
func join(p *process, clients, names int, gzip bool) (c *crowd, err error) {
	c = &crowd{p: p, names: names, request: "GET /v1/health/service/svc-0?wait=10m&index=%s HTTP/1.1\r\nHost: bench\r\nX-Consul-Token: " + management + "\r\n"}
	size := 8 << 10 // of a buffer that takes a whole response
	if gzip {
		c.request += "Accept-Encoding: gzip\r\n"
		size = 32 << 10
	}
	if c.writer, err = dial(p.addr); err != nil {
		return nil, err
	}
	for range clients {
		conn, err := dial(p.addr)
		if err != nil {
			c.close()
			return nil, err
		}
		conn.in = bufio.NewReaderSize(conn.Conn, size)
		c.conns = append(c.conns, conn)
	}
	return c, nil
}

func (c *crowd) close() {
	for _, conn := range append(c.conns, c.writer) {
		_ = conn.Close()
	}
}

// block makes all clients wait for a change.
func (c *crowd) block(ctx context.Context) error {
	index, err := c.writer.do(http.MethodGet, "/v1/health/service/svc-0", "")
	if err != nil {
		return err
	}
	for _, conn := range c.conns {
		if _, err := fmt.Fprintf(conn, c.request+"\r\n", index); err != nil {
			return err
		}
	}
	return settle(ctx, c.p)
}

// wake changes an instance, and waits until all clients have a response.
func (c *crowd) wake(ctx context.Context, output string) (out update, err error) {
	before, err := c.p.cpu()
	if err != nil {
		return out, err
	}
	own, err := cpuTime(os.Getpid())
	if err != nil {
		return out, err
	}
	failed := make(chan error, len(c.conns))
	for _, conn := range c.conns {
		go func() {
			_, err := conn.answer()
			failed <- err
		}()
	}
	began := time.Now()
	if _, err := c.writer.do(http.MethodPut, "/v1/catalog/register", registration(0, c.names, output)); err != nil {
		return out, err
	}
	for range c.conns {
		select {
		case err := <-failed:
			if err != nil {
				return out, err
			}
		case <-ctx.Done():
			return out, ctx.Err()
		}
	}
	out.took = time.Since(began)
	after, err := c.p.cpu()
	if err != nil {
		return out, err
	}
	ownAfter, err := cpuTime(os.Getpid())
	out.server, out.clients = after-before, ownAfter-own
	return out, err
}

// addWake adds the figures of woken clients.
func (s *side) addWake(line string, u update, unit time.Duration) {
	s.add(line, float64(u.took)/float64(unit))
	s.cpu[line] = append(s.cpu[line], float64(u.server)/float64(unit))
	s.add(line+"-clients", float64(u.clients)/float64(unit))
}

// measureWatchers wakes many watchers of a small service.
func (b *bench) measureWatchers(ctx context.Context) error {
	crowds := make([]*crowd, len(b.sides))
	for i, s := range b.sides {
		c, memory, err := joinBlocked(ctx, s.server)
		if err != nil {
			return err
		}
		defer c.close()
		crowds[i] = c
		s.add("blocked", memory)
		if err := s.server.profile("blocked", "heap"); err != nil {
			return err
		}
	}
	return b.wakeInTurn(ctx, "watchers", crowds, time.Millisecond)
}

// joinBlocked makes watchers wait, and returns the memory for each in KiB.
func joinBlocked(ctx context.Context, p *process) (*crowd, float64, error) {
	before, err := p.liveMemory()
	if err != nil {
		return nil, 0, err
	}
	c, err := join(p, watchers, names, false)
	if err != nil {
		return nil, 0, err
	}
	if err = c.block(ctx); err == nil {
		var after int
		if after, err = p.liveMemory(); err == nil {
			return c, float64(after-before) / watchers / 1024, nil
		}
	}
	c.close()
	return nil, 0, err
}

// measureInstances wakes watchers of a service with thousands of instances.
func (b *bench) measureInstances(ctx context.Context) error {
	crowds := make([]*crowd, len(b.sides))
	for i, s := range b.sides {
		p, err := s.start("instances", "")
		if err != nil {
			return err
		}
		defer p.stop()
		if err := each(ctx, p.addr, loaders, services, func(c *conn, i int) error {
			_, err := c.do(http.MethodPut, "/v1/catalog/register", registration(i, 1, "ok"))
			return err
		}); err != nil {
			return err
		}
		if crowds[i], err = join(p, 1000, 1, true); err != nil {
			return err
		}
		defer crowds[i].close()
		if err := crowds[i].block(ctx); err != nil {
			return err
		}
	}
	return b.wakeInTurn(ctx, "instances", crowds, time.Second)
}

// wakeInTurn wakes the blocked clients of each build once in each round, and several times for a profile.
func (b *bench) wakeInTurn(ctx context.Context, line string, crowds []*crowd, unit time.Duration) error {
	round := 0
	return b.alternate(func(i int, s *side) error {
		times := 1
		if s.profiles != "" {
			times = wakes
		}
		return crowds[i].p.while(line, func() error {
			for range times {
				round++
				u, err := crowds[i].wake(ctx, fmt.Sprintf("changed %d", round))
				if err != nil {
					return err
				}
				s.addWake(line, u, unit)
				if err := crowds[i].block(ctx); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// settle waits until the server is idle and all requests are blocked.
func settle(ctx context.Context, s *process) error {
	last, err := s.cpu()
	for err == nil && ctx.Err() == nil {
		time.Sleep(300 * time.Millisecond)
		var now time.Duration
		if now, err = s.cpu(); now-last <= 10*time.Millisecond {
			return err
		}
		last = now
	}
	return err
}
