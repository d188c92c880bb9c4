package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
)

const (
	askers    = 16
	rounds    = 5           // the result is the median
	writes    = 50          // per second
	goneAfter = time.Second // time for which responses may contain a deregistered instance
)

// resolver is a DNS server under test.
type resolver struct {
	*process
	at string // host:port
}

// answering compares DNS queries with unbound, with the same records in memory.
type answering struct{ dir string }

func nameOf(i int) string { return fmt.Sprintf("one-%d.service.consul.", i) }

func addressOf(i int) string { return fmt.Sprintf("127.%d.%d.%d", 1+i/250/250, i/250%250, i%250+1) }

func (n answering) measure(ctx context.Context, s *process, r *report) error {
	if err := each(ctx, s.addr, loaders, services, func(c *conn, i int) error {
		_, err := c.do("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"one-%d","Address":%q,"Service":{"Service":"one-%d","Port":80}}`, i, addressOf(i), i))
		return err
	}); err != nil {
		return err
	}
	unbound, err := n.unbound()
	if err != nil {
		return err
	}
	defer unbound.stop()
	ours := &resolver{s, s.dns}
	if err := n.beside(ctx, unbound, ours, r); err != nil {
		return err
	}
	private, err := s.memory()
	if err != nil {
		return err
	}
	r.row("private memory of the server after these questions", "", "%d MiB", private>>20)
	return n.changing(ctx, ours, r)
}

// beside alternates between unbound and our server.
func (n answering) beside(ctx context.Context, unbound, ours *resolver, r *report) error {
	for _, what := range []struct {
		asked, writes int
	}{{names, 0}, {services, 0}, {services, writes}} {
		var all [2][]answers
		for range rounds {
			for i, who := range []*resolver{unbound, ours} {
				got := answers{}
				if err := who.while(fmt.Sprintf("names-%d-%d", what.asked, what.writes), func() (err error) {
					return writing(ctx, ours.addr, what.writes, func() (err error) {
						got, err = who.ask(ctx, what.asked, readingTime)
						return err
					})
				}); err != nil {
					return err
				}
				all[i] = append(all[i], got)
			}
		}
		base := middle(all[0])
		for i, name := range []string{"unbound", "a server"} {
			got, target := middle(all[i]), ""
			if i == 1 {
				target = "2 × unbound"
			}
			r.row(fmt.Sprintf("%s, %d names, x%d, %d writes a second, processor time for each question", name, what.asked, askers, what.writes), target,
				"%.1f µs, %.2f × unbound; %.0f questions a second, p99 %.1f ms, %d wrong", got.cpu, got.cpu/base.cpu, got.rate, milliseconds(got.p99), got.wrong)
		}
	}
	return nil
}

// middle returns the median of each result, and the sum of wrong responses.
func middle(all []answers) (out answers) {
	figure := func(of func(answers) float64) float64 {
		list := make([]float64, len(all))
		for i, a := range all {
			list[i] = of(a)
		}
		slices.Sort(list)
		return list[len(list)/2]
	}
	out.cpu = figure(func(a answers) float64 { return a.cpu })
	out.rate = figure(func(a answers) float64 { return a.rate })
	out.p99 = time.Duration(figure(func(a answers) float64 { return float64(a.p99) }))
	for _, a := range all {
		out.wrong += a.wrong
	}
	return out
}

// writing writes keys at a constant rate while work runs.
func writing(ctx context.Context, addr string, often int, work func() error) error {
	if often == 0 {
		return work()
	}
	c, err := dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		turn := time.NewTicker(time.Second / time.Duration(often))
		defer turn.Stop()
		for {
			select {
			case <-ctx.Done():
				ended <- nil
				return
			case <-turn.C:
				if _, err := c.do("PUT", "/v1/kv/bench/written", "a value"); err != nil {
					ended <- err
					return
				}
			}
		}
	}()
	err = work()
	cancel()
	return errors.Join(err, <-ended)
}

// unbound starts unbound with the addresses of all names.
func (n answering) unbound() (*resolver, error) {
	path, err := exec.LookPath("unbound")
	if err != nil {
		return nil, err
	}
	l, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	at := l.LocalAddr().(*net.UDPAddr)
	_ = l.Close()
	var config strings.Builder
	fmt.Fprintf(&config, "server:\n interface: 127.0.0.1@%d\n port: %d\n username: \"\"\n chroot: \"\"\n directory: %q\n pidfile: \"\"\n use-syslog: no\n"+
		" module-config: \"iterator\"\n num-threads: 2\n so-reuseport: yes\n local-zone: \"consul.\" static\n", at.Port, at.Port, n.dir)
	for i := range services {
		fmt.Fprintf(&config, " local-data: \"%s 0 IN A %s\"\n", nameOf(i), addressOf(i))
	}
	config.WriteString("remote-control:\n control-enable: no\n")
	file := filepath.Join(n.dir, "unbound.conf")
	if err := os.WriteFile(file, []byte(config.String()), 0o600); err != nil {
		return nil, err
	}
	p := &process{cmd: exec.Command(path, "-d", "-p", "-c", file)}
	p.cmd.Stderr = os.Stderr
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	out := &resolver{p, at.String()}
	for range 100 {
		if _, err = dns.Exchange(new(dns.Msg).SetQuestion(nameOf(0), dns.TypeA), out.at); err == nil {
			return out, nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	p.stop()
	return nil, err
}

// answers are the results of many queries.
type answers struct {
	cpu   float64 // µs of processor time per query
	rate  float64 // per second
	p99   time.Duration
	wrong int64
}

// ask queries this number of names for a while, with sequential queries from each client.
func (s *resolver) ask(ctx context.Context, asked int, long time.Duration) (out answers, err error) {
	ctx, cancel := context.WithTimeout(ctx, long)
	defer cancel()
	before, err := s.cpu()
	if err != nil {
		return out, err
	}
	began := time.Now()
	var all sync.WaitGroup
	var wrong atomic.Int64
	times, failed := make([][]time.Duration, askers), make([]error, askers)
	for w := range askers {
		all.Go(func() {
			conn, err := dns.Dial("udp", s.at)
			if err != nil {
				failed[w] = err
				return
			}
			defer conn.Close()
			for i := w * asked / askers; ctx.Err() == nil; i = (i + 1) % asked {
				sent := time.Now()
				_ = conn.SetDeadline(sent.Add(5 * time.Second))
				q := new(dns.Msg).SetQuestion(nameOf(i), dns.TypeA)
				if failed[w] = conn.WriteMsg(q); failed[w] != nil {
					return
				}
				var said *dns.Msg
				if said, failed[w] = conn.ReadMsg(); failed[w] != nil {
					return
				}
				times[w] = append(times[w], time.Since(sent))
				if said.Id != q.Id || len(said.Answer) != 1 || said.Answer[0].(*dns.A).A.String() != addressOf(i) {
					wrong.Add(1)
				}
			}
		})
	}
	all.Wait()
	took := time.Since(began)
	after, err := s.cpu()
	list := slices.Concat(times...)
	if err = errors.Join(append(failed, err)...); err != nil || len(list) == 0 {
		return out, errors.Join(err, errors.New("no question was answered"))
	}
	slices.Sort(list)
	return answers{
		cpu: float64((after - before).Microseconds()) / float64(len(list)), rate: float64(len(list)) / took.Seconds(),
		p99: list[len(list)*99/100], wrong: wrong.Load(),
	}, nil
}

// changing queries a service with one permanent instance and several changing instances.
func (n answering) changing(ctx context.Context, s *resolver, r *report) error {
	c, err := dial(s.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	register := func(node int) error {
		_, err := c.do("PUT", "/v1/catalog/register",
			fmt.Sprintf(`{"Node":"moving-%d","Address":"127.200.0.%d","Service":{"Service":"moving","Port":80}}`, node, node))
		return err
	}
	if err := register(1); err != nil {
		return err
	}
	var gone [250]atomic.Int64 // when an instance was deregistered, in Unix nanoseconds
	ctx, cancel := context.WithTimeout(ctx, readingTime)
	defer cancel()
	var asking sync.WaitGroup
	var asked, wrong atomic.Int64
	for range askers {
		asking.Go(func() {
			conn, err := dns.Dial("udp", s.at)
			if err != nil {
				return
			}
			defer conn.Close()
			for ctx.Err() == nil {
				began := time.Now()
				_ = conn.SetDeadline(began.Add(5 * time.Second))
				if conn.WriteMsg(new(dns.Msg).SetQuestion("moving.service.consul.", dns.TypeA)) != nil {
					return
				}
				said, err := conn.ReadMsg()
				if err != nil {
					return
				}
				stays := false
				for _, rr := range said.Answer {
					node := rr.(*dns.A).A.To4()[3]
					stays = stays || node == 1
					if at := gone[node].Load(); at != 0 && began.Sub(time.Unix(0, at)) > goneAfter {
						stays = false
						break
					}
				}
				if asked.Add(1); !stays {
					wrong.Add(1)
				}
			}
		})
	}
	changes := 0
	for ; ctx.Err() == nil && err == nil; changes++ {
		node := 2 + changes%2 // limits the response to two instances, so that none is omitted
		if err = register(node); err == nil {
			gone[node].Store(0)
			_, err = c.do("PUT", "/v1/catalog/deregister", fmt.Sprintf(`{"Node":"moving-%d"}`, node))
			gone[node].Store(time.Now().UnixNano())
		}
	}
	asking.Wait()
	r.row("wrong answers while instances come and go", "0", "%d of %d, %d changes", wrong.Load(), asked.Load(), changes)
	return err
}
