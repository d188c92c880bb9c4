package xds

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func onStandby(e proxycfg.Endpoint) proxycfg.Endpoint {
	e.Weight, e.Standby = 0, 1
	return e
}

func ofRevision(name string, weight int, e proxycfg.Endpoint) proxycfg.Endpoint {
	e.Part, e.Weight = name, weight
	return e
}

func withPolicy(name, policy string) string {
	return `{"Kind":"service-resolver","Name":"` + name + `","LoadBalancer":{"Policy":"` + policy + `"}}`
}

// A replaced cluster loses its connections, so a switch of revisions changes only endpoints.
func TestStandby_KeepsClusters(t *testing.T) {
	blue, green := inZones("a", "b")[0], inZones("a", "b")[1]
	for _, protocol := range []string{proxycfg.HTTP, proxycfg.GRPC, proxycfg.TCP} {
		var first Resources
		for step, list := range [][]proxycfg.Endpoint{
			{blue}, {blue, onStandby(green)}, {ofRevision("blue", 9, blue), ofRevision("green", 1, green)}, {onStandby(blue), green},
		} {
			all, err := build(shop(calls(stock(func(u *proxycfg.Upstream) { u.Protocol, u.Endpoints = protocol, list }))), Version{})
			if err != nil {
				t.Fatal(err)
			}
			if step == 0 {
				first = all
			}
			if !EqualVersions(first[Cluster], all[Cluster]) || !EqualVersions(first[Listener], all[Listener]) {
				t.Errorf("%s: step %d replaces a cluster or a listener", protocol, step)
			}
		}
	}
}

// In each shape of a proxy, gateways included, a standby keeps the listeners and gives calls more attempts.
func TestStandby_AllShapes(t *testing.T) {
	for _, g := range golden {
		s := withEndpoints(g.snapshot, func(list []proxycfg.Endpoint) []proxycfg.Endpoint {
			if len(list) == 0 {
				return nil
			}
			return append(list, proxycfg.Endpoint{Address: "10.9.0.1", Port: 21000, Standby: 1, Healthy: true})
		})
		s.Common = nil
		before, _ := build(g.snapshot, Version{})
		after, err := build(s, Version{})
		if err != nil || !EqualVersions(before[Listener], after[Listener]) {
			t.Errorf("%s: a standby replaces a listener, or is an error: %v", g.name, err)
		}
		sameAttempts := EqualVersions(before[Route], after[Route]) && EqualVersions(before[Filter], after[Filter])
		if standbyAttempts(s.Upstreams...)+standbyAttempts(s.Virtual...) > 0 && sameAttempts {
			t.Errorf("%s: calls get no more attempts with a standby", g.name)
		}
	}
}

func TestRevisions_PoliciesWithoutShares(t *testing.T) {
	list := []proxycfg.Endpoint{ofRevision("blue", 9, inZones("a")[0]), ofRevision("green", 1, inZones("a", "b")[1])}
	for policy, want := range map[string]cluster.Cluster_LbPolicy{
		"random": cluster.Cluster_ROUND_ROBIN, "least_request": cluster.Cluster_ROUND_ROBIN, "maglev": cluster.Cluster_MAGLEV,
	} {
		u := caller{t, shop()}
		u.add("api", proxycfg.HTTP, nil, map[string][]proxycfg.Endpoint{"api": list}, withPolicy("api", policy))
		all, err := build(u.snapshot, Version{})
		if err != nil {
			t.Fatal(err)
		}
		c := &cluster.Cluster{}
		unpack(t, all[Cluster][(&Part{}).DefaultCluster(&u.snapshot.Upstreams[0])], c)
		if c.LbPolicy != want {
			t.Errorf("the policy %s is %v during a deployment, want %v", policy, c.LbPolicy, want)
		}
	}
}

// No server reports that instances have stopped. The first calls come one at a time, and cannot rely on the failures of others.
func TestEnvoyStandby(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	var ten []proxycfg.Endpoint
	for i := range 10 {
		ten = append(ten, in([]string{"a", "b"}[i%2], stopped(t)))
	}
	held, heldTCP := onStandby(in("a", httpInstance(t, answers("held")))), onStandby(in("a", tcpInstance(t, "held")))
	works, worksTCP := in("b", httpInstance(t, answers("works"))), in("b", tcpInstance(t, "works"))
	fails := in("a", httpInstance(t, status(http.StatusServiceUnavailable)))
	passive := map[string]any{"passive_health_check": map[string]any{"max_failures": 5}}
	const (
		near     = `"Kind":"service-resolver","PrioritizeByLocality":{"Mode":"failover"}`
		failover = `"Kind":"service-resolver","Failover":{"*":{"Service":"spare"}}`
		hash     = `"Kind":"service-resolver","LoadBalancer":{"Policy":"ring_hash"}`
		retry503 = `"Kind":"service-router","Routes":[{"Destination":{"NumRetries":4,"RetryOnStatusCodes":[503]}}]`
		retry    = `"Kind":"service-router","Routes":[{"Destination":{"RetryOnConnectFailure":true}}]`
	)
	type list = []proxycfg.Endpoint
	tests := []struct {
		name, protocol string
		others         list
		standby        proxycfg.Endpoint
		config         map[string]any
		entries        []string
		want           string
	}{
		{"HTTP, one works", proxycfg.HTTP, list{ten[0], ten[1], works}, held, nil, nil, "200 works"},
		{"HTTP, one works in another zone", proxycfg.HTTP, list{ten[0], works}, held, nil, []string{near}, "200 works"},
		{"HTTP", proxycfg.HTTP, ten, held, nil, nil, "200 held"},
		{"HTTP with zones", proxycfg.HTTP, ten, held, nil, []string{near}, "200 held"},
		{"HTTP with a hash", proxycfg.HTTP, ten, held, nil, []string{hash}, "200 held"},
		{"HTTP with a PassiveHealthCheck", proxycfg.HTTP, ten, held, passive, nil, "200 held"},
		{"HTTP with a route that retries connections", proxycfg.HTTP, ten, held, nil, []string{retry}, "200 held"},
		{"HTTP before the failover", proxycfg.HTTP, ten, held, nil, []string{failover}, "200 held"},
		{"HTTP with one instance in each zone", proxycfg.HTTP, ten[:2], held, nil, []string{near}, "200 held"},
		{"retries of a response", proxycfg.HTTP, list{fails}, held, nil, []string{retry503}, "503 "},
		{"retries of a response with zones", proxycfg.HTTP, list{fails}, held, nil, []string{retry503, near}, "503 "},
		{"TCP, one works", proxycfg.TCP, append(slices.Clone(ten), worksTCP), heldTCP, nil, nil, "works"},
		{"TCP", proxycfg.TCP, ten, heldTCP, nil, nil, "held"},
		{"TCP with zones", proxycfg.TCP, ten, heldTCP, nil, []string{near}, "held"},
		{"TCP with a PassiveHealthCheck", proxycfg.TCP, ten, heldTCP, passive, nil, "held"},
	}
	u, at, spare := caller{t, shop()}, make([]string, len(tests)), list{httpInstance(t, answers("spare"))}
	u.snapshot.Proxy.Port = takePorts(t, 1)[0]
	for i, test := range tests {
		name := fmt.Sprint("api", i)
		var entries []string
		for _, e := range test.entries {
			entries = append(entries, `{"Name":"`+name+`",`+e+`}`)
		}
		instances := map[string]list{name: append(slices.Clone(test.others), test.standby), "spare": spare}
		at[i] = u.add(name, test.protocol, test.config, instances, entries...)
		if slices.Contains(test.entries, near) {
			u.snapshot.Upstreams[i].Locality = zone("a")
		}
	}
	resources, err := build(u.snapshot, Version{})
	if err != nil {
		t.Fatal(err)
	}
	startStatic(t, resources, nil)
	var running sync.WaitGroup
	defer running.Wait()
	for i, test := range tests {
		running.Go(func() {
			call := func(int) string {
				if test.protocol == proxycfg.TCP {
					return read(at[i])
				}
				return get(t, "http://"+at[i])
			}
			for _, atOnce := range []int{1, 10} {
				if got := results(3*atOnce, atOnce, call); got[test.want] != 3*atOnce {
					t.Errorf("%s, %d at once: results = %v, want only %q", test.name, atOnce, got, test.want)
				}
			}
		})
	}
}

// Instances change between priorities while requests run. None fails, and Envoy keeps its connections.
func TestEnvoyStandby_Switch(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	blue, green := httpInstance(t, answers("blue")), httpInstance(t, answers("green"))
	u := caller{t, shop()}
	u.snapshot.Proxy.Port = takePorts(t, 1)[0]
	url := "http://" + u.add("api", proxycfg.HTTP, nil, map[string][]proxycfg.Endpoint{"api": {blue, onStandby(green)}})
	all, err := build(u.snapshot, Version{})
	if err != nil {
		t.Fatal(err)
	}
	name, path := clusterName(u.snapshot, &u.snapshot.Upstreams[0]), filepath.Join(t.TempDir(), "endpoints.json")
	setEndpoints := func(list ...proxycfg.Endpoint) {
		assignment, err := loadAssignment(&destination{name: name, endpoints: list})
		body, packErr := Pack(assignment)
		text := asJSON(t, &discovery.DiscoveryResponse{Resources: []*anypb.Any{body}})
		if err := errors.Join(err, packErr, os.WriteFile(path+".new", text, 0o600), os.Rename(path+".new", path)); err != nil {
			t.Fatal(err)
		}
	}
	setEndpoints(blue, onStandby(green))
	c := &cluster.Cluster{}
	unpack(t, all[Cluster][name], c)
	delete(all[Cluster], name)
	c.TransportSocket = nil
	c.EdsClusterConfig.EdsConfig = &core.ConfigSource{
		ConfigSourceSpecifier: &core.ConfigSource_PathConfigSource{PathConfigSource: &core.PathConfigSource{Path: path}},
	}
	envoy := startStatic(t, all, map[string]any{"static_resources": map[string]any{
		"clusters": append(staticClusters(t, all), asJSON(t, c)), "listeners": staticListeners(t, all),
	}})

	for range 3 {
		for want, list := range map[string][]proxycfg.Endpoint{"200 green": {onStandby(blue), green}, "200 blue": {blue, onStandby(green)}} {
			setEndpoints(list...)
			testkit.Eventually(t, "responses of only one revision", func() bool {
				got := results(10, 1, func(int) string { return get(t, url) })
				if got["200 blue"]+got["200 green"] != 10 {
					t.Fatalf("results = %v, want no failure", got)
				}
				return got[want] == 10
			})
		}
	}
	if n := envoy.number(t, `^cluster\.api\..*upstream_cx_destroy_local$`) - envoy.number(t, `^cluster\.api\..*cx_idle_timeout$`); n > 0 {
		t.Errorf("Envoy has closed %d connections, want none", n)
	}
}

func TestEnvoyRevisions_AllPolicies(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	const calls = 600
	list := []proxycfg.Endpoint{
		ofRevision("old", 50000, httpInstance(t, answers("old"))),
		ofRevision("new", 5556, httpInstance(t, answers("new"))),
	}
	u, at := caller{t, shop()}, map[string]string{}
	u.snapshot.Proxy.Port = takePorts(t, 1)[0]
	for policy := range lbPolicies {
		name := fmt.Sprint("api", len(at))
		hash := ""
		if policy == "ring_hash" || policy == "maglev" {
			hash = `,"HashPolicies":[{"Field":"header","FieldValue":"x-user"}]`
		}
		entry := `{"Kind":"service-resolver","Name":"` + name + `","LoadBalancer":{"Policy":"` + policy + `"` + hash + `}}`
		at[policy] = u.add(name, proxycfg.HTTP, nil, map[string][]proxycfg.Endpoint{name: list}, entry)
	}
	resources, err := build(u.snapshot, Version{})
	if err != nil {
		t.Fatal(err)
	}
	startStatic(t, resources, nil)
	for policy, address := range at {
		got := results(calls, 2, func(i int) string { return get(t, "http://"+address, "x-user", fmt.Sprint(i)) })
		t.Logf("%s: %v", policy, got)
		// Hashes vary with the ports of the instances, by a sixth of this margin.
		if n := got["200 new"]; n < 10 || n > 120 || n+got["200 old"] != calls {
			t.Errorf("%s: results = %v, want about a tenth for the new revision", policy, got)
		}
	}
}
