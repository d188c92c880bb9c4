//go:build linux && (ci || release)

package calls

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc/codes"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	healthyTime = 22 * time.Second // before the faults
	findingTime = 30 * time.Second
	tolerance   = 5 // percentage points
)

// fault is what happens to the instances of a service.
type fault struct {
	name string
	behaviour
	deadline  time.Duration   // of the calls; 0 is random
	cause     callstats.Cause // of the finding, if it is certain
	partial   bool            // it may affect only the first instance
	opaque    bool            // a TCP proxy can see it
	noFailure bool            // it has a finding although no call ends with an error
	warning   finding.Code    // that it may have although all calls succeed
}

var faults = []fault{
	{name: "hang", behaviour: behaviour{delay: time.Hour}, cause: callstats.Abandoned, partial: true, opaque: true},
	{name: "late", behaviour: behaviour{delay: 4 * time.Second, every: 3}, cause: callstats.Abandoned},
	{name: "errors", behaviour: behaviour{status: 503, code: codes.Unavailable}, cause: callstats.AppErrors, partial: true},
	{name: "few-errors", behaviour: behaviour{status: 500, code: codes.Internal, trailers: true, every: 12}, cause: callstats.AppErrors},
	{name: "abort", behaviour: behaviour{abort: true, code: codes.Unknown, every: 2}},
	{name: "closed-port", partial: true, opaque: true},
	{name: "dropped", partial: true},
	{name: "denied", cause: callstats.Denied, opaque: true},
	{name: "no-deadline", behaviour: behaviour{delay: time.Hour}, deadline: time.Hour, cause: callstats.Stalled, noFailure: true},
	{name: "slow", behaviour: behaviour{delay: 3 * time.Second}, deadline: time.Minute, cause: callstats.Slow, noFailure: true},
	{name: "not-found", behaviour: behaviour{status: 404, code: codes.NotFound, every: 2}, warning: finding.ClientErrorsRise},
	{name: "streams", behaviour: behaviour{endless: true, every: 2}},
	{name: "long-polls", behaviour: behaviour{delay: 12 * time.Second, every: 10}, deadline: time.Minute},
	{name: "retried", behaviour: behaviour{status: 503, every: 4}},
}

var rollingDeployment = fault{name: "deployment", deadline: time.Minute}

// pair is a service with its fault, and the calls to it.
type pair struct {
	fault
	proxy               proxy
	service, protocol   string
	keepAlive           bool
	instances, affected int

	apps     []*faultyApp
	tasks    []*harness.Task
	load     *generator
	findings map[callstats.Cause]string
	found    time.Duration // from the fault until the first finding
}

func (p *pair) isGRPC() bool { return p.protocol != "http" }

// measures reports whether the proxy reads the protocol.
func (p *pair) measures() bool { return !p.proxy.envoy || p.proxy.layer7 }

// choosePairs gives each fault to one of the proxies that read HTTP, and some to the other one. Two seeds in a row have all combinations.
func choosePairs(seed uint64) (all []*pair) {
	random := rand.New(rand.NewPCG(seed, 0))
	add := func(via proxy, f fault) {
		p := &pair{
			fault: f, proxy: via, protocol: []string{"http", "http", "grpc", "http2"}[random.IntN(4)], keepAlive: random.IntN(2) == 0,
			instances: 1, findings: map[callstats.Cause]string{},
		}
		if f.name == "retried" || !p.measures() {
			p.protocol = "http"
		}
		if f.partial {
			p.instances += random.IntN(3)
		}
		p.affected = []int{1, p.instances}[random.IntN(2)]
		p.deadline = cmp.Or(f.deadline, time.Second+time.Duration(random.IntN(2000))*time.Millisecond)
		p.service = fmt.Sprintf("%s-%s-%s", via.name, p.protocol, f.name)
		all = append(all, p)
	}
	for i, f := range faults {
		add(proxies[(seed+uint64(i))%2*2], f)
	}
	add(proxies[1], faults[0])
	add(proxies[1], faults[1+random.IntN(len(faults)-1)])
	add(proxies[0], rollingDeployment)
	add(proxies[2], rollingDeployment)
	return all
}

// The load generator is the oracle for the success rates and the findings. README.md has the rules.
func TestFigures_AsCallersCount(t *testing.T) {
	tier.In(t, "release:calls")
	harness.Need(t, "iptables")
	realenvoy.Path(t)
	t.Parallel()
	traffic.Lock()
	defer traffic.Unlock()
	seed := tier.Seed(t)
	for attempt, repeat := 1, true; repeat; attempt++ {
		repeat = false
		t.Run(fmt.Sprint("attempt ", attempt), func(t *testing.T) { repeat = !compareFigures(t, choosePairs(seed), attempt) })
	}
}

// compareFigures runs the pairs in a new system. It checks their figures if the attempt counts, and reports whether it does.
func compareFigures(t *testing.T, pairs []*pair, attempt int) bool {
	system := startPairs(t, pairs)
	stopWatching := harness.WatchScheduler(t.Context())
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, p := range pairs {
		running.Go(func() { p.load.run(ctx, p.deadline) })
	}
	deploying, markDeployed := context.WithCancel(ctx)
	running.Go(func() {
		defer markDeployed()
		t.Run("deployments", func(t *testing.T) {
			deployPairs(t, system, pairs[len(pairs)-2:])
			markDeployed()
			<-ctx.Done() // the new applications end with this subtest
		})
	})
	watchFindings(t, system, pairs[len(pairs)-2:], healthyTime)
	healthyUntil := time.Now()
	for _, p := range pairs {
		p.inject(t, system)
	}
	began := time.Now()
	watchFindings(t, system, pairs, findingTime)
	ended := time.Now()
	shown, until := readMap(t, system)
	delay := stopWatching()
	for deploying.Err() == nil {
		watchFindings(t, system, pairs[len(pairs)-2:], 10*time.Second)
	}
	if !counts(t, "success rates and findings", attempt, delay, maxFiguresDelay) {
		return false
	}

	for _, p := range pairs {
		t.Run(p.service, func(t *testing.T) {
			if got := p.load.success(time.Time{}, healthyUntil); got < 100-tolerance {
				t.Fatalf("%.0f%% of the calls succeed before any fault", got)
			}
			p.checkSuccess(t, shown[p.service], p.load.success(until.Add(-time.Minute), until))
			p.checkFindings(t, p.load.success(began, ended))
		})
	}
	return true
}

// startPairs starts all services, and a caller for each proxy.
func startPairs(t *testing.T, pairs []*pair) *harness.System {
	system := newSystem(t, harness.Config{})
	upstreams := map[string][]string{}
	for _, p := range pairs {
		upstreams[p.proxy.name] = append(upstreams[p.proxy.name], p.service)
		p.writeEntries(t, system)
		// With several zones, the first tasks of all services would share one, and their faults would become one finding about it.
		system.Create(t, inZones(idleService(p.service, p.proxy, p.instances), 1))
	}
	for _, p := range pairs {
		p.tasks = system.Service(p.service).AwaitTasks(t, p.instances)
		for _, k := range p.tasks {
			p.apps = append(p.apps, newFaultyApp(t, k, p.isGRPC()))
		}
	}
	for _, p := range pairs {
		system.Service(p.service).AwaitPassing(t, p.instances)
	}

	// Callers that start now know all instances from their first call on.
	for _, via := range proxies {
		system.Create(t, idleCaller(via.callerName(), via, upstreams[via.name]...))
	}
	for _, p := range pairs {
		caller := system.Service(p.proxy.callerName())
		k := caller.AwaitTasks(t, 1)[0]
		k.AwaitStarted(t, harness.AppContainer)
		p.load = newGenerator(t, dialUpstream(t, k, caller.Spec(), p.service), p.isGRPC(), p.keepAlive)
		for range p.instances { // without a deadline, since the first calls are slow on a busy machine
			p.load.record(t.Context())
		}
	}
	return system
}

func (p *pair) writeEntries(t *testing.T, system *harness.System) {
	setIntention(t, system, p.service, api.IntentionActionAllow)
	if !p.proxy.layer7 {
		return
	}
	system.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: p.service, Protocol: p.protocol})
	if p.name == "retried" {
		routes := []api.ServiceRoute{{Destination: &api.ServiceRouteDestination{NumRetries: 2, RetryOnStatusCodes: []uint32{503}}}}
		system.Write(t, &api.ServiceRouterConfigEntry{Kind: api.ServiceRouter, Name: p.service, Routes: routes})
	}
}

// deployPairs replaces the task of each service in a rolling deployment, during which a job calls it.
func deployPairs(t *testing.T, system *harness.System, pairs []*pair) {
	var stopping []*harness.Task
	for _, p := range pairs {
		s := system.Service(p.service)
		s.AwaitSteady(t)
		s.Deploy(t, func(*harness.ServiceSpec) {})
		spec := idleCaller("job", p.proxy, p.service)
		job := system.Run(t, system.Register(t, spec))
		job.AwaitStarted(t, harness.AppContainer)
		if !newGenerator(t, dialUpstream(t, job, spec, p.service), p.isGRPC(), false).record(t.Context()) {
			t.Errorf("the job's call to %s has failed", p.service)
		}
		job.Stop("the job is complete")

		newFaultyApp(t, s.AwaitTasks(t, 2)[1], p.isGRPC())
		old := p.tasks[0]
		harness.Await(t, "the old application gets SIGTERM", func() error {
			if state := old.Container(harness.AppContainer); state.Known != awslocal.Stopped {
				return fmt.Errorf("it is %s", state.Known)
			}
			return nil
		})
		p.apps[0].drain()
		stopping = append(stopping, job, old)
	}
	for _, k := range stopping {
		k.AwaitStopped(t)
	}
}

// inject starts the fault of a pair.
func (p *pair) inject(t *testing.T, system *harness.System) {
	for i, app := range p.apps[:p.affected] {
		switch app.behaviour.Store(&p.behaviour); p.name {
		case "closed-port":
			app.close()
		case "denied":
			setIntention(t, system, p.service, api.IntentionActionDeny)
		case "dropped": // at the proxy's public port
			drop := exec.Command("iptables", strings.Fields("-w -A INPUT -p tcp --dport 20000 -j DROP")...)
			harness.Must(t, p.tasks[i].InNetwork(drop.Run))
		}
	}
}

// watchFindings records the findings of pairs for some time.
func watchFindings(t *testing.T, system *harness.System, pairs []*pair, period time.Duration) {
	for began, tick := time.Now(), time.Tick(time.Second); time.Since(began) < period; <-tick {
		var found []finding.CallProblem
		_, err := system.API.Raw().Query("/v1/connect/problems", &found, nil)
		harness.Must(t, err)
		for _, f := range found {
			i := slices.IndexFunc(pairs, func(p *pair) bool { return p.service == f.Service.Name })
			if i < 0 || f.Warning && f.Code == pairs[i].warning {
				continue
			}
			pairs[i].findings[callstats.Cause(f.Cause)] = f.What
			pairs[i].found = cmp.Or(pairs[i].found, time.Since(began))
		}
	}
}

// readMap returns the traffic of the callers by service, and the end of its minute.
func readMap(t *testing.T, system *harness.System) (map[string]callstats.Traffic, time.Time) {
	const slot = 10 * time.Second
	var response struct{ Calls []callstats.Counts }
	current := time.Now().Truncate(slot)
	_, err := system.API.Raw().Query("/v1/connect/map", &response, nil)
	if harness.Must(t, err); time.Since(current) >= slot {
		return readMap(t, system)
	}
	all := map[string]callstats.Traffic{}
	for _, c := range response.Calls {
		if strings.HasSuffix(c.Source.Name, "-caller") {
			all[c.Destination.Name] = c.Traffic
		}
	}
	return all, current.Add(-slot)
}

func (p *pair) checkSuccess(t *testing.T, shown callstats.Traffic, counted float64) {
	shown.Waiting = 0 // the generator counts a call when it ends
	share, measured := judge.Success(&shown)
	t.Logf("%d of %d instances, deadline %v: counted %.1f%%, shown %.1f%% (measured: %t) %v",
		p.affected, p.instances, p.deadline, counted, 100*share, measured, shown.Codes.Sorted())
	switch {
	case measured && math.Abs(100*share-counted) > tolerance:
		t.Errorf("the API shows a success rate of %.1f%%, and the caller has counted %.1f%%", 100*share, counted)
	case !measured && p.measures() && shown.Codes[callstats.CodeNoConnection] == 0:
		t.Errorf("the calls are not measured: %+v", shown)
	}
}

// checkFindings compares the findings with the percentage of successful calls since the fault.
func (p *pair) checkFindings(t *testing.T, counted float64) {
	t.Logf("%.1f%% since the fault; findings after %v: %q", counted, p.found.Round(time.Second), p.findings)
	switch {
	case p.name == rollingDeployment.name && len(p.findings) > 0:
		t.Error("a deployment has findings")
	case counted < 100-tolerance || p.noFailure:
		if len(p.findings) == 0 && (p.measures() || p.opaque) {
			t.Errorf("no finding within %v", findingTime)
		} else if p.cause != "" && p.measures() && p.findings[p.cause] == "" {
			t.Errorf("no finding has the cause %q", p.cause)
		}
	case counted == 100 && len(p.findings) > 0 && !p.partial && p.name != "retried": // these have a broken instance
		t.Error("there are findings although no call has failed")
	}
}
