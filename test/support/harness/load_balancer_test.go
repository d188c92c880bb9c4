//go:build linux && (ci || release)

package harness

import (
	"fmt"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// The load balancer's security group admits it to a port that is closed to the VPC.
func TestLoadBalancer_DeploymentBehindClosedPort(t *testing.T) {
	tier.In(t, "release:local-aws")
	for _, protocol := range []string{"http", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			s := New(t, Config{WithoutMesh: true, SecurityGroups: true})
			balancer := &LoadBalancer{HealthInterval: 5 * time.Second, DeregistrationDelay: workload.Timeout, GRPC: protocol == "grpc"}
			s.Start(t, ServiceSpec{Name: "web", Port: 8080, Protocol: protocol, LoadBalancer: balancer})
			web := s.Service("web")
			web.ClosePort()
			s.StartCaller(t, "customers", workload.Load{To: "web", Addr: web.LoadBalancerAddr(), Rate: 20})
			awaitTasksCalled := func(want int) {
				Await(t, "calls arrive", func() error {
					tasks := map[string]bool{}
					for _, call := range s.Calls() {
						tasks[call.Hostname] = true
					}
					if len(tasks) < want {
						return fmt.Errorf("they reached %v, want %d tasks", tasks, want)
					}
					return nil
				})
			}
			awaitTasksCalled(1)

			web.Deploy(t, func(*ServiceSpec) {})
			web.AwaitSteady(t)
			awaitTasksCalled(2)
			if failed := s.Calls().Where(workload.Call.Failed); len(failed) > 0 {
				t.Errorf("failed calls = %+v, want none", failed)
			}
		})
	}
}
