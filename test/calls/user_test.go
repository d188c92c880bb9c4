//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

var (
	rootID = regexp.MustCompile(`(?m)^[UG]id:.*\b0\b.*`)
	// proxyCommand leaves out health checks, which ECS starts as the container's user.
	proxyCommand = regexp.MustCompile(`^[^\x00]*(consul-ecs\x00sidecar|envoy)\x00`)
)

// A sidecar starts as root to write /etc/hosts. TestDocker_Sidecar checks the same in the images.
func TestSidecar_DropsRoot(t *testing.T) {
	tier.In(t, "ci:calls")
	system := newSystem(t, harness.Config{})
	for _, p := range bothProxies {
		task := system.Run(t, system.Register(t, idleCaller(p.name, p)))
		task.AwaitHealthy(t)

		checked := 0
		for _, pid := range task.Processes(harness.SidecarContainer) {
			command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a health check may have ended
			if !proxyCommand.Match(command) {
				continue
			}
			checked++
			threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
			harness.Must(t, err)
			for _, thread := range threads {
				status, _ := os.ReadFile(thread) // a thread may have ended
				if id := rootID.Find(status); id != nil {
					t.Errorf("SAFETY: a thread of %q has %s", command, id)
				}
			}
		}
		if checked == 0 || p.envoy && checked == 1 {
			t.Errorf("%s: found %d processes, want the sidecar and its proxy", p.name, checked)
		}
	}
}
