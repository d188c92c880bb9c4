//go:build linux && (ci || release)

package harness

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// The limits are real: a story that relies on them must not pass because they do nothing.
func TestSystem_Limits(t *testing.T) {
	tier.In(t, "release:local-aws")
	Need(t, "socat")
	t.Parallel()
	s := New(t, Config{SecurityGroups: true})
	s.Start(t,
		ServiceSpec{Name: "web", Calls: []workload.Load{{To: "api", Rate: 2, NewConnections: true}}},
		ServiceSpec{Name: "api", Port: 8080},
	)
	t.Run("laptop", func(t *testing.T) { testLaptop(t, s) })
	t.Run("security groups", func(t *testing.T) { testSecurityGroups(t, s) })
	t.Run("alarms", func(t *testing.T) { testAlarms(t, s) })
}

func testLaptop(t *testing.T, s *System) {
	for _, c := range []struct {
		role, script, want string
		wantExit           int
	}{
		{role: "viewer", script: "consul catalog services", want: "api"},
		{role: "viewer", script: "consul intention create a b", want: "Permission denied", wantExit: 1},
		{role: "operator", script: "consul intention create a b", want: "Created"},
		{role: "operator", script: "lictor connect -cluster shop -port 0 -management-token true", want: "not authorized", wantExit: 1},
		{role: "admin", script: "consul acl policy list", want: "global-management"},
		{role: "admin", script: ": >/dev/tcp/127.0.0.1/8503", want: "refused", wantExit: 1},
		{role: "admin", script: ": >/dev/tcp/" + s.Plane.Tasks()[0].IPv4 + "/8501", want: "unreachable", wantExit: 1},
		{role: "admin", script: "consul members -http-addr " + s.Plane.Config.DNSName + ":8501", want: "no such host", wantExit: 1},
	} {
		if got := s.Laptop(c.role).Run(c.script); got.Exit != c.wantExit || !strings.Contains(got.String(), c.want) {
			t.Errorf("Run(%q) as %s = %v\nwant exit code %d and %q", c.script, c.role, got, c.wantExit, c.want)
		}
	}
}

func testSecurityGroups(t *testing.T, s *System) {
	stranger, err := s.VPC.Network.NewHost()
	Must(t, err)
	defer stranger.Close()
	dial := func(addr string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		conn, err := stranger.DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}

	api := s.Service("api")
	task := api.Tasks()[0].IPv4
	api.ClosePort()
	closed := time.Now()
	for _, addr := range []string{task + ":8080", task + ":20000", s.Plane.Tasks()[0].IPv4 + ":8501"} {
		if dial(addr) == nil {
			t.Errorf("a host without a security group connects to %s", addr)
		}
	}
	Await(t, "a call through the mesh succeeds", func() error {
		if count := s.Calls().Between(closed, time.Now()).Count(); count.Failed == count.Calls {
			return fmt.Errorf("%v have failed", count)
		}
		return nil
	})

	api.OpenPort()
	Await(t, "the port is open again", func() error { return dial(task + ":8080") })
}

// testAlarms looks ahead, to when the lines so far have been evaluated and no other has followed.
func testAlarms(t *testing.T, s *System) {
	const used = "lictor-management-token-used"
	later := time.Now().Add(time.Hour)
	if got := s.alarmsUntil(later); slices.Contains(got, used) || !slices.Contains(got, "lictor-no-leader") {
		t.Errorf("after a silent hour the alarms are %q, want lictor-no-leader, and not %s", got, used)
	}

	if got := s.Laptop("admin").RunLocal("lictor connect -cluster shop -management-token consul members"); got.Exit != 0 {
		t.Fatalf("lictor connect -management-token: %v", got)
	}
	Await(t, used+" fires", func() error {
		if got := s.alarmsUntil(later); !slices.Contains(got, used) {
			return fmt.Errorf("the alarms are %q", got)
		}
		return nil
	})
}
