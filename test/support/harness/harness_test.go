//go:build linux && (ci || release)

package harness

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

func TestMain(m *testing.M) { Suite{}.Main(m) }

// A comparison means nothing unless one side uses the mesh and the other does not.
func TestStart_PathOfCalls(t *testing.T) {
	tier.In(t, "release:local-aws")
	for name, withMesh := range map[string]bool{"mesh": true, "oracle": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := New(t, Config{WithoutMesh: !withMesh})
			s.Start(t,
				ServiceSpec{Name: "web", Port: 8080, Calls: []workload.Load{{To: "api", Rate: 2}}},
				ServiceSpec{Name: "api", Port: 8080, Protocol: "grpc"},
			)
			s.StartCaller(t, "ec2", workload.Load{To: "web", Rate: 2})

			for pair, want := range map[workload.Pair]bool{{From: "web", To: "api"}: withMesh, {From: "ec2", To: "web"}: false} {
				Await(t, pair.String()+" succeeds", func() error {
					calls := s.Calls().Of(pair)
					if len(calls) == 0 || calls[len(calls)-1].Failed() {
						return fmt.Errorf("the calls are %+v", calls)
					}
					if last := calls[len(calls)-1]; last.InMesh() != want {
						t.Errorf("%+v: InMesh() = %t, want %t", last, last.InMesh(), want)
					}
					return nil
				})
			}
		})
	}
}
