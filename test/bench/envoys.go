package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
)

const (
	meshCalls     = 4000 // per round
	meshRounds    = 9    // the result is the median
	meshWorkers   = 8
	rotations     = 7
	manyUpstreams = 200
	envoyTime     = time.Minute // timeout until Envoy is ready
)

// envoys measures the processor time of both Envoys for a request from web to api, alternating with Envoys with a
// minimal configuration: mutual TLS and the same rules.
type envoys struct{ dir, consul, envoy string }

// pair is two Envoys with the address for requests through both.
type pair struct {
	both [2]*process
	addr string
}

func (e envoys) measure(ctx context.Context, s *process, r *report) error {
	if e.envoy == "" {
		return errors.New("no Envoy is given")
	}
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, value) }))
	defer app.Close()
	ports, err := freeport.Take(2)
	if err != nil {
		return err
	}
	public, upstream := ports[0], ports[1]
	_, port, _ := net.SplitHostPort(app.Listener.Addr().String())
	for _, write := range [][2]string{
		{"/v1/config", `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`},
		{"/v1/connect/intentions/exact?source=web&destination=api", `{"Action":"allow"}`},
		{"/v1/agent/service/register", fmt.Sprintf(`{"Name":"api","Port":%s,"Connect":{"SidecarService":{"Address":"127.0.0.1","Port":%d,"Checks":[{"AliasService":"api"}]}}}`, port, public)},
		{"/v1/agent/service/register", fmt.Sprintf(`{"Name":"web","Port":1,"Connect":{"SidecarService":{"Proxy":{"Upstreams":[{"DestinationName":"api","LocalBindPort":%d}]}}}}`, upstream)},
		{"/v1/agent/service/register", fmt.Sprintf(`{"Name":"many","Port":1,"Connect":{"SidecarService":{"Proxy":{"Upstreams":[%s]}}}}`, upstreams())},
	} {
		if _, err := s.call(http.MethodPut, write[0], write[1], nil); err != nil {
			return err
		}
	}
	var starts []time.Duration
	for range wakes {
		took, err := e.startMany(ctx, s)
		if err != nil {
			return err
		}
		starts = append(starts, took)
	}
	r.row(fmt.Sprintf("start of an Envoy with %d upstreams, processor time", manyUpstreams), "2 s", "%.1f s (median of %d)", median(starts).Seconds(), wakes)
	for rotated := range 2 {
		what := "a request through two Envoys"
		if rotated == 1 {
			what += fmt.Sprintf(", after %d rotations of the CA", rotations)
			if err := rotate(s); err != nil {
				return err
			}
		}
		if err := e.compare(ctx, s, r, what, app.Listener.Addr().String(), upstream); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return nil
}

// upstreams returns manyUpstreams upstreams, the maximum for a service.
func upstreams() string {
	var all []string
	for i := range manyUpstreams {
		all = append(all, fmt.Sprintf(`{"DestinationName":"svc-%d","LocalBindSocketPath":"@bench-%d-%d"}`, i, os.Getpid(), i))
	}
	return strings.Join(all, ",")
}

// compare alternates between the pairs, so that load on the machine affects both equally.
func (e envoys) compare(ctx context.Context, s *process, r *report, what, app string, upstream int) error {
	ours := pair{addr: fmt.Sprintf("127.0.0.1:%d", upstream)}
	var err error
	defer func() { ours.stop() }()
	for i, service := range []string{"api", "web"} {
		if ours.both[i], err = e.sidecar(s, service); err != nil {
			return err
		}
	}
	least, err := e.least(s, app)
	defer func() { least.stop() }()
	if err != nil {
		return err
	}
	var costs [2][]time.Duration
	for round := range meshRounds + 1 {
		for i, p := range []pair{ours, least} {
			if round == 0 {
				if err := p.ready(ctx); err != nil {
					return err
				}
			}
			cost, err := p.calls(ctx)
			if err != nil {
				return err
			}
			if round > 0 { // the first round is a warm-up
				costs[i] = append(costs[i], cost)
			}
		}
	}
	mine, floor := median(costs[0]), median(costs[1])
	r.row(what+", processor time of both", "1.15 × least", "%.0f µs, %.2f × least", float64(mine.Nanoseconds())/1000, float64(mine)/float64(floor))
	return nil
}

// calls returns the processor time of both Envoys per request.
func (p pair) calls(ctx context.Context) (time.Duration, error) {
	before, err := p.cpu()
	if err != nil {
		return 0, err
	}
	if err := each(ctx, p.addr, meshWorkers, meshCalls, func(c *conn, _ int) error {
		_, err := c.do("GET", "/", "")
		return err
	}); err != nil {
		return 0, err
	}
	after, err := p.cpu()
	return (after - before) / meshCalls, err
}

func (p pair) cpu() (time.Duration, error) {
	first, err := p.both[0].cpu()
	second, other := p.both[1].cpu()
	return first + second, errors.Join(err, other)
}

func (p pair) stop() {
	for _, e := range p.both {
		if e != nil {
			e.stop()
		}
	}
}

// ready waits for a successful request.
func (p pair) ready(ctx context.Context) error {
	return await(ctx, func() error {
		c, err := dial(p.addr)
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.do("GET", "/", "")
		return err
	})
}

// await waits until works returns no error.
func await(ctx context.Context, works func() error) error {
	ctx, cancel := context.WithTimeout(ctx, envoyTime)
	defer cancel()
	for {
		err := works()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// sidecar starts the Envoy of a service with consul connect envoy. addr of the process is the admin API.
func (e envoys) sidecar(s *process, service string) (*process, error) {
	ports, err := freeport.Take(1)
	if err != nil {
		return nil, err
	}
	p := &process{addr: fmt.Sprintf("127.0.0.1:%d", ports[0])}
	p.cmd = exec.Command(e.consul, "connect", "envoy", "-sidecar-for", service, "-envoy-binary", e.envoy, "-admin-bind", p.addr,
		"-http-addr", s.addr, "-token", management, "--", "--concurrency", "1", "--log-level", "error")
	p.cmd.Stderr = os.Stderr
	return p, p.cmd.Start()
}

// startMany returns the processor time that an Envoy with many upstreams needs until all listeners are open.
func (e envoys) startMany(ctx context.Context, s *process) (time.Duration, error) {
	p, err := e.sidecar(s, "many")
	if err != nil {
		return 0, err
	}
	defer p.stop()
	if err := await(ctx, func() error {
		c, err := dial(p.addr)
		if err != nil {
			return err
		}
		defer c.Close()
		res, err := http.Get("http://" + p.addr + "/stats?filter=total_listeners_active")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		var active int
		_, _ = fmt.Fscanf(res.Body, "listener_manager.total_listeners_active: %d", &active)
		if active <= manyUpstreams {
			return fmt.Errorf("%d listeners", active)
		}
		return nil
	}); err != nil {
		return 0, err
	}
	return p.cpu()
}

// rotate rotates the root of the CA, and waits until leaf certificates have all intermediates.
func rotate(s *process) error {
	for i := range rotations {
		if _, err := s.call(http.MethodPut, "/v1/connect/ca/configuration",
			fmt.Sprintf(`{"Provider":"consul","Config":{"PrivateKeyType":"ec","PrivateKeyBits":%d}}`, []int{384, 256}[i%2]), nil); err != nil {
			return err
		}
	}
	return await(context.Background(), func() error {
		for _, service := range []string{"api", "web"} {
			leaf, err := leafOf(s, service)
			if n := strings.Count(leaf.CertPEM, "BEGIN"); err == nil && n <= rotations {
				err = fmt.Errorf("the leaf of %s has %d certificates", service, n)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

type leaf struct{ CertPEM, PrivateKeyPEM, ServiceURI string }

func leafOf(s *process, service string) (out leaf, err error) {
	_, err = s.call(http.MethodGet, "/v1/agent/connect/ca/leaf/"+service, "", &out)
	return out, err
}
