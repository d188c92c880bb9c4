//go:build ci || release

package controlplane

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/tier"
)

func TestMain(m *testing.M) { Main(m) }

// The faults are real: a test that relies on them must not pass because they do nothing.
func TestVPC_NamesAndFaults(t *testing.T) {
	tier.In(t, "release:local-aws")
	s := New(t, Options{}).NewService("demo")
	server := &s.Definition.ContainerDefinitions[0]
	server.EntryPoint = []string{"lictor", "demo-service", "0.0.0.0:8080"}
	server.HealthCheck = &types.HealthCheck{Command: []string{"CMD", "true"}, StartPeriod: new(int32(60))}
	s.Create(3)
	s.AwaitSteady()
	tasks := s.Tasks()
	out, err := tasks[0].Exec(t.Context(), Container, "getent", "ahostsv4", s.Config.DNSName)
	if err != nil || slices.ContainsFunc(tasks, func(task *taskrun.Task) bool { return !strings.Contains(out, task.IPv4+" ") }) {
		t.Errorf("%s resolves to %q, %v, want all three tasks", s.Config.DNSName, out, err)
	}
	expect := func(from, to int, want string) {
		t.Helper()
		s.Await(fmt.Sprintf("exit code %s of curl from task %d to %d", want, from, to), time.Minute, func() error {
			url := "http://" + net.JoinHostPort(tasks[to].IPv4, "8080")
			if got, _ := tasks[from].Exec(t.Context(), Container, "sh", "-c", "curl -so /dev/null -m 1 "+url+"; printf $?"); got != want {
				return fmt.Errorf("it is %s", got)
			}
			return nil
		})
	}
	const responds, timesOut = "0", "28"
	heal, err := s.Network.Cut(tasks[:2]...)
	s.must(err)
	expect(0, 1, responds)
	expect(0, 2, timesOut)
	expect(2, 1, timesOut)
	s.must(heal())
	expect(2, 1, responds)
	tasks[1].SetPaused(true)
	expect(2, 1, timesOut)
	tasks[1].SetPaused(false)
	expect(2, 1, responds)
}
