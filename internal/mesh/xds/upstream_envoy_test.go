package xds

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// callTimeout limits calls without a response.
const callTimeout = time.Minute

// caller is a sidecar with upstreams called by a test.
type caller struct {
	t        *testing.T
	snapshot *proxycfg.Snapshot
}

// add adds an upstream and returns its address. Config entries define a discovery chain; instances has the endpoints of
// its targets.
func (u caller) add(name, protocol string, config map[string]any, instances map[string][]proxycfg.Endpoint, entries ...string) string {
	port := takePorts(u.t, 1)[0]
	one := stock(func(s *proxycfg.Upstream) {
		s.DestinationName, s.Protocol, s.LocalBindPort, s.Config, s.Endpoints = name, protocol, port, config, instances[name]
	})
	if len(entries) > 0 {
		one = chained(one, entries...)
		for id, target := range one.Chain.Targets {
			one.Targets[id] = proxycfg.Endpoints{List: instances[target.Service]}
		}
	}
	calls(one)(u.snapshot)
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// httpInstance returns an instance of an HTTP service.
func httpInstance(t *testing.T, answer http.HandlerFunc) proxycfg.Endpoint {
	s := httptest.NewServer(answer)
	t.Cleanup(s.Close)
	return instanceAt(s.Listener.Addr())
}

// answers returns a handler that responds with a text.
func answers(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) }
}

func status(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
}

// tcpInstance returns an instance that writes a name to each connection and closes it.
func tcpInstance(t *testing.T, name string) proxycfg.Endpoint {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, name)
			_ = c.Close()
		}
	}()
	return instanceAt(l.Addr())
}

func instanceAt(a net.Addr) proxycfg.Endpoint {
	return proxycfg.Endpoint{Address: "127.0.0.1", Port: a.(*net.TCPAddr).Port, Weight: 1, Healthy: true}
}

// stopped returns an instance that accepts no connections, though its checks pass.
func stopped(t *testing.T) proxycfg.Endpoint {
	return proxycfg.Endpoint{Address: "127.0.0.1", Port: takePorts(t, 1)[0], Weight: 1, Healthy: true}
}

func critical(e proxycfg.Endpoint) proxycfg.Endpoint { e.Healthy = false; return e }

// get returns the status and body of a response, "" after an error.
func get(t *testing.T, url string, headers ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err.Error()
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return fmt.Sprint(answer.StatusCode, " ", string(text))
}

// read returns the first data of a TCP service.
func read(address string) string {
	c, err := net.DialTimeout("tcp", address, callTimeout)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(callTimeout))
	text, _ := io.ReadAll(c)
	return string(text)
}

// results counts the results of n calls, with a number of concurrent calls.
func results(n, atOnce int, call func(i int) string) map[string]int {
	var mu sync.Mutex
	var wait sync.WaitGroup
	all, next := map[string]int{}, atomic.Int64{}
	for range atOnce {
		wait.Go(func() {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				result := call(i)
				mu.Lock()
				all[result]++
				mu.Unlock()
			}
		})
	}
	wait.Wait()
	return all
}

// Envoy's behavior for upstreams of a sidecar without configuration.
func TestEnvoyUpstreams_Defaults(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	u := caller{t, shop()}
	u.snapshot.Proxy.Port = takePorts(t, 1)[0]
	failover := func(from, to string) string {
		return `{"Kind":"service-resolver","Name":"` + from + `","Failover":{"*":{"Service":"` + to + `"}}}`
	}
	api, spare, down := httpInstance(t, answers("api")), httpInstance(t, answers("spare")), stopped(t)
	db, spareDB := tcpInstance(t, "db"), tcpInstance(t, "spare")
	all := []func(t *testing.T, envoy envoyAPI){}
	expect := func(name string, n, atOnce int, want string, call func(i int) string) {
		all = append(all, func(t *testing.T, _ envoyAPI) {
			t.Run(name, func(t *testing.T) {
				if got := results(n, atOnce, call); got[want] != n {
					t.Errorf("%v, want %d times %q", got, n, want)
				}
			})
		})
	}
	none := map[string]any{}

	one := map[string][]proxycfg.Endpoint{"api": {critical(down), api, critical(down)}, "spare": {spare}}
	one["api"][2].Port++
	at := u.add("api", proxycfg.HTTP, none, one, failover("api", "spare"))
	expect("failover of HTTP while one of three instances is healthy", 100, 1, "200 api", func(int) string { return get(t, "http://"+at) })
	oneTCP := map[string][]proxycfg.Endpoint{"db": {one["api"][0], db, one["api"][2]}, "spare-db": {spareDB}}
	atDB := u.add("db", proxycfg.TCP, none, oneTCP, failover("db", "spare-db"))
	expect("failover of TCP while one of three instances is healthy", 100, 1, "db", func(int) string { return read(atDB) })

	other := map[string][]proxycfg.Endpoint{"gone": {critical(down)}, "other": {one["api"][0], spare, one["api"][2]}}
	gone := u.add("gone", proxycfg.HTTP, none, other, failover("gone", "other"))
	expect("failover to a service with one of three instances healthy", 100, 1, "200 spare", func(int) string { return get(t, "http://"+gone) })

	heavy, heavyDB := api, db
	heavy.Weight, heavyDB.Weight = 9, 9
	weighted := u.add("weighted", proxycfg.HTTP, none, map[string][]proxycfg.Endpoint{"weighted": {heavy, spare}})
	weightedDB := u.add("weighted-db", proxycfg.TCP, none, map[string][]proxycfg.Endpoint{"weighted-db": {heavyDB, spareDB}})
	all = append(all, func(t *testing.T, _ envoyAPI) {
		got := results(100, 1, func(int) string { return get(t, "http://"+weighted) })
		gotDB := results(100, 1, func(int) string { return read(weightedDB) })
		for _, n := range []int{got["200 spare"], gotDB["spare"]} {
			if n < 9 || n > 11 {
				t.Errorf("calls with the weights 9 and 1 = %v and %v, want a tenth for spare", got, gotDB)
			}
		}
	})

	// Envoy's default limit is three concurrent retries per cluster.
	const many = 120
	var seen sync.Map
	var arrived atomic.Int64
	together := make(chan struct{})
	flaky := httpInstance(t, func(w http.ResponseWriter, r *http.Request) {
		if _, again := seen.LoadOrStore(r.URL.Path, true); again {
			return
		}
		if arrived.Add(1) == many {
			close(together)
		}
		select {
		case <-together:
		case <-r.Context().Done():
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	busy := u.add("busy", proxycfg.HTTP, none, map[string][]proxycfg.Endpoint{"busy": {flaky}},
		`{"Kind":"service-router","Name":"busy","Routes":[{"Destination":{"NumRetries":5,"RetryOnStatusCodes":[503]}}]}`)
	expect("retries of many requests at once", many, many, "200 ", func(i int) string { return get(t, fmt.Sprintf("http://%s/%d", busy, i)) })

	// The hash leads each request to the same instance, and retries too, unless previous hosts are excluded.
	bad := httpInstance(t, status(http.StatusServiceUnavailable))
	sticky := u.add("sticky", proxycfg.HTTP, none, map[string][]proxycfg.Endpoint{"sticky": {bad, api}},
		`{"Kind":"service-router","Name":"sticky","Routes":[{"Destination":{"NumRetries":1,"RetryOnStatusCodes":[503]}}]}`,
		`{"Kind":"service-resolver","Name":"sticky","LoadBalancer":{"Policy":"ring_hash","HashPolicies":[{"Field":"header","FieldValue":"x-user"}]}}`)
	expect("a retry goes to another instance", 50, 1, "200 api", func(i int) string { return get(t, "http://"+sticky, "x-user", fmt.Sprint(i)) })

	atTCP := u.add("lost-db", proxycfg.TCP, none, map[string][]proxycfg.Endpoint{"lost-db": {db, down, tcpInstance(t, "db")}})
	expect("a stopped instance of TCP whose check passes", 120, 1, "db", func(int) string { return read(atTCP) })
	lost := u.add("lost", proxycfg.HTTP, none, map[string][]proxycfg.Endpoint{"lost": {api, down, httpInstance(t, answers("api"))}})
	expect("a stopped instance of HTTP whose check passes", 120, 4, "200 api", func(int) string { return get(t, "http://"+lost) })

	all = append(all, func(t *testing.T, envoy envoyAPI) {
		t.Run("a stopped instance is ejected", func(t *testing.T) {
			for _, name := range []string{"lost", "lost-db"} {
				for deadline := time.Now().Add(callTimeout); envoy.number(t, `^cluster\.`+name+`\..*enforced_consecutive_local_origin`) == 0; {
					if time.Now().After(deadline) {
						t.Fatalf("%s: it is not", name)
					}
				}
			}
		})
	})
	errors := u.add("errors", proxycfg.HTTP, none, map[string][]proxycfg.Endpoint{"errors": {httpInstance(t, status(http.StatusInternalServerError)), httpInstance(t, status(http.StatusInternalServerError))}})
	expect("errors without a PassiveHealthCheck", 30, 1, "500 ", func(int) string { return get(t, "http://"+errors) })

	check := map[string]any{"passive_health_check": map[string]any{"max_failures": 2}}
	failing := u.add("failing", proxycfg.HTTP, check, map[string][]proxycfg.Endpoint{"failing": {api, httpInstance(t, status(http.StatusInternalServerError)), httpInstance(t, answers("api"))}})
	all = append(all, func(t *testing.T, envoy envoyAPI) {
		t.Run("PassiveHealthCheck with three instances", func(t *testing.T) {
			const round = 12 // four of them go to the failing instance, unless it is ejected
			for deadline := time.Now().Add(callTimeout); ; {
				got := results(round, 1, func(int) string { return get(t, "http://"+failing) })
				if got["200 api"] == round {
					return
				}
				if time.Now().After(deadline) {
					t.Fatalf("%v\n%s", got, envoy.stats(t, "failing.*ejections_(active|overflow)"))
				}
			}
		})
	})
	only := u.add("only", proxycfg.HTTP, check, map[string][]proxycfg.Endpoint{"only": {httpInstance(t, status(http.StatusInternalServerError))}})
	all = append(all, func(t *testing.T, envoy envoyAPI) {
		if n := envoy.number(t, `^cluster\.errors\..*ejections_enforced_total`); n > 0 {
			t.Errorf("%d instances are ejected without a PassiveHealthCheck", n)
		}
	})
	expect("PassiveHealthCheck with the only instance", 30, 1, "500 ", func(int) string { return get(t, "http://"+only) })

	resources, err := build(u.snapshot, Version{})
	if err != nil {
		t.Fatal(err)
	}
	envoy := startStatic(t, resources, nil)
	for _, run := range all {
		run(t, envoy)
	}
}
