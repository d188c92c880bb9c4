//go:build linux && (ci || release)

package promise

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// Each mesh is checked by the doctors of both builds, as during an upgrade.
func TestOldDefaults_MeshDoctor(t *testing.T) {
	tier.In(t, "release:ways-back-mesh")
	needOldRelease(t)
	harness.Need(t, "socat", "nft")
	const (
		oldDoctor = releasedLictor + " doctor"
		newDoctor = currentLictor + " doctor"
		accepting = newDoctor + " -accept audit-mode"
		openPort  = `echo 'Kind = "proxy-defaults", Name = "global", Names = [{Name = "api", Port = 8080, Service = "api"}, ` +
			`{Name = "front", Port = 9090, Service = "front"}]' | consul config write -`
		otherWarning = `echo 'Kind = "service-resolver", Name = "a", Redirect = {Service = "a", Peer = "east"}' | consul config write -`
	)
	for name, b := range map[string]build{"servers of 0.3.0": release, "upgraded servers": workingTree} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run := shellInVPC(t, startMesh(t, b))
			expect := func(script string, want int) {
				t.Helper()
				result := run.retry(t, script, 2*time.Minute, func(exit int) bool { return exit == want })
				if result.Exit != want {
					t.Fatalf("%s: %v\nwant the exit code %d", script, result, want)
				}
				t.Logf("REPORT: %s: %s exits with %d", name, script, result.Exit)
			}
			expect("consul intention audit api && consul intention delete web api", 0)
			expect("consul intention observed api | grep would-deny", 0)
			expect(oldDoctor, 0)
			expect(newDoctor, 2)
			expect(accepting, 0)
			expect(accepting+":api -role api", 0)
			expect(accepting+":front", 2)

			expect(openPort, 0)
			expect(accepting, 2)
			expect(accepting+" -accept services-bypass-intentions", 0)
			if b == workingTree {
				expect(otherWarning, 0)
				expect(accepting+" -accept services-bypass-intentions", 2)
			}
		})
	}
}

// Blue/green deployments wait at 0 percent while the mesh is upgraded. With 0.3.0 the new task has half of the calls.
func TestOldDefaults_MeshShift(t *testing.T) {
	tier.In(t, "release:ways-back-mesh")
	needOldRelease(t)
	realenvoy.Path(t)
	s := harness.New(t, harness.Config{Commit: string(release), Upgradable: true})
	blueGreen := func(in *ecs.CreateServiceInput) {
		in.DeploymentConfiguration = &types.DeploymentConfiguration{
			Strategy: types.DeploymentStrategyBlueGreen, BakeTimeInMinutes: new(int32(0)),
		}
	}
	var loads []workload.Load
	for _, to := range []string{"api", "pay"} {
		loads = append(loads, workload.Load{To: to, Rate: 1, NewConnections: true, Timeout: time.Minute})
	}
	s.Start(t,
		harness.ServiceSpec{Name: "api", Port: 8080, EditService: blueGreen},
		harness.ServiceSpec{Name: "pay", Port: 8080, EditService: blueGreen},
		harness.ServiceSpec{Name: "builtin", Calls: loads},
		harness.ServiceSpec{Name: "envoy", Calls: loads, Flags: []string{"-proxy=envoy"}},
	)
	deployed := []*harness.Service{s.Service("api"), s.Service("pay")}
	for _, v := range deployed {
		v.Hold(ecsdeploy.PostTestShift)
		v.Deploy(t, func(spec *harness.ServiceSpec) { spec.Environment["REVISION"] = "new" })
	}
	for _, v := range deployed {
		v.AwaitStage(t, ecsdeploy.PostTestShift, 0)
		v.AwaitPassing(t, 2)
	}
	expectShares(t, s, "0.3.0", 50, 50)

	s.Write(t, &api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, Config: object{"follow_deployments": false}})
	s.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "api", Meta: map[string]string{"follow_deployments": "false"}})
	s.Upgrade(t)
	for _, v := range deployed {
		v.AwaitView(t, deployment.InProgress)
	}
	expectShares(t, s, "old sidecars, turned off before the upgrade", 50, 50)

	callers := []*harness.Service{s.Service("builtin"), s.Service("envoy")}
	for _, v := range callers {
		v.Deploy(t, func(*harness.ServiceSpec) {})
	}
	for _, v := range callers {
		v.AwaitSteady(t)
	}
	expectShares(t, s, "new sidecars", 50, 50)

	s.Write(t, &api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal}) // its Names stay
	harness.Await(t, "the servers follow the deployment of pay", func() error {
		if view := s.Service("pay").AwaitView(t, deployment.InProgress); view.Ignored {
			return fmt.Errorf("they show %+v", view)
		}
		return nil
	})
	expectShares(t, s, "turned off only for api", 50, 0)
}

// expectShares checks which percentage of each caller's calls the new revisions of api and pay get, from shortly after now.
func expectShares(t *testing.T, s *harness.System, stage string, ofAPI, ofPay float64) {
	t.Helper()
	const (
		sample       = 24
		significance = 1e-4
	)
	from := time.Now().Add(5 * time.Second) // for the proxies to get the last change
	for to, percent := range map[string]float64{"api": ofAPI, "pay": ofPay} {
		for _, caller := range []string{"builtin", "envoy"} {
			pair := workload.Pair{From: caller, To: to}
			var calls workload.Calls
			harness.Await(t, fmt.Sprint("enough calls ", pair, " have succeeded"), func() error {
				calls = s.Calls().Of(pair).Between(from, time.Now()).Where(func(c workload.Call) bool { return !c.Failed() })
				if len(calls) < sample {
					return fmt.Errorf("%d have", len(calls))
				}
				return nil
			})
			got := len(calls[:sample].Where(func(c workload.Call) bool { return c.Revision == "new" }))
			if min(workload.Binomial(0, got, sample, percent), workload.Binomial(got, sample, sample, percent)) < significance {
				t.Errorf("%s: the new revision gets %d of %d calls %v, want %v %%", stage, got, sample, pair, percent)
			}
			t.Logf("REPORT: %s: the new revision gets %d of %d calls %v", stage, got, sample, pair)
		}
	}
}
