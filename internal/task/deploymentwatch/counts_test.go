package deploymentwatch

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/test/support/testkit"
)

// countServers is the part of the servers that gets reports of counts.
type countServers struct {
	err      error
	attempts int
	known    []string
	last     ecsstatus.ServiceReport // that was not empty
}

func (c *cluster) receiveCounts(_ context.Context, report ecsstatus.ServiceReport) (ecsstatus.KnownServices, error) {
	if err := report.Validate(); err != nil {
		c.t.Errorf("the report %+v is invalid: %v", report, err)
	}
	c.counts.attempts++
	if len(report.Services) > 0 {
		c.counts.last = report
	}
	return ecsstatus.KnownServices{Names: c.counts.known}, c.counts.err
}

// expectCounts runs two rounds, since a watcher's first report is empty, and compares the beginning of the last report.
func (c *cluster) expectCounts(want string) {
	c.t.Helper()
	c.rounds(2)
	var all []string
	for _, s := range c.counts.last.Services {
		all = append(all, fmt.Sprintf("%s %d/%d, %d tasks, %d sidecars [%s]", s.Name, s.Running, s.Desired, len(s.Tasks), s.Sidecars, s.Event))
	}
	if got := strings.Join(all, "; "); !strings.HasPrefix(got+".", want) {
		c.t.Fatalf("the servers have the counts %q, want %q", got, want)
	}
}

func (s *ecsService) scale(count int32) {
	_, err := s.client.UpdateService(s.t.Context(), &ecs.UpdateServiceInput{Service: &s.name, DesiredCount: aws.Int32(count)})
	s.must(err)
}

func (s *ecsService) awaitEvent(text string) {
	s.t.Helper()
	testkit.Eventually(s.t, "the event "+text, func() bool {
		described, _, err := s.watcher.ECS.DescribeServices(s.t.Context(), clusterARN, []string{s.name})
		return err == nil && strings.Contains(described[0].Events[0].Message, text)
	})
}

func TestCounts_NoCapacity(t *testing.T) {
	c := newCluster(t)
	c.create("plain", deployment.Rolling)
	s := c.create("web", deployment.Rolling)
	s.expectCounts("web 2/2, 2 tasks, 2 sidecars [].")
	c.counts.known = []string{"web"}

	s.scale(0)
	s.awaitTasks(0)
	s.expectCounts("web 0/0, 0 tasks, 0 sidecars [].")

	c.SetCapacityAvailable(false)
	s.scale(2)
	s.awaitEvent("unable to place")
	const outage = "web 0/2, 0 tasks, 0 sidecars [(service web) was unable to place a task. Reason: Capacity is unavailable"
	s.expectCounts(outage)

	// A new controller finds no task of the service.
	c.ahead += 2 * time.Hour
	c.counts.last = ecsstatus.ServiceReport{}
	c.restartWatcher()
	s.expectCounts(outage)

	c.SetCapacityAvailable(true)
	s.awaitEvent("steady state")
	s.expectCounts("web 2/2, 2 tasks, 2 sidecars [].")
}

func TestCounts_KnownServiceWithoutSidecar(t *testing.T) {
	c := newCluster(t)
	c.create("plain", deployment.Rolling)
	c.counts.known = []string{"deleted", "no name", "plain"}
	c.expectCounts("plain 2/2, 2 tasks, 0 sidecars [].")
}

func TestCounts_Repeated(t *testing.T) {
	for want, err := range map[int]error{5: nil, 3: api.StatusError{Code: http.StatusInternalServerError}} {
		t.Run(fmt.Sprint(err), func(t *testing.T) {
			s := newCluster(t).create("web", deployment.Rolling)
			s.counts.err = err
			s.rounds(int(2*time.Minute/interval) + 1)
			if s.counts.attempts != want || strings.Contains(s.log.String(), "counts") != (err != nil) {
				t.Errorf("%d reports in two minutes, and the log %q; want %d, and a line only for an error", s.counts.attempts, s.log.String(), want)
			}
		})
	}
}

func TestCounts_LastFailure(t *testing.T) {
	const (
		steady    = "(service failed) has reached a steady state."
		started   = "(service failed) has started 1 tasks: (task 1)."
		unplaced  = "(service failed) was unable to place a task because no container instance met all of its requirements."
		impaired  = "(service failed) is unable to consistently start tasks successfully."
		unhealthy = "(service failed) (task 1) failed container health checks."
	)
	for _, c := range []struct {
		events []string // the newest first
		want   string
	}{
		{events: []string{started, steady, unplaced}},
		{events: []string{started, unplaced, steady}, want: unplaced},
		{events: []string{impaired, started, unplaced}, want: impaired},
		{events: []string{started, unhealthy, steady}, want: unhealthy},
	} {
		var events []awsapi.ServiceEvent
		for _, message := range c.events {
			events = append(events, awsapi.ServiceEvent{Message: message})
		}
		if got := lastFailure(events); got != c.want {
			t.Errorf("lastFailure(%q) = %q, want %q", c.events, got, c.want)
		}
	}
}
