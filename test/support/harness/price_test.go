//go:build linux && (ci || release)

package harness

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/workload"
)

// eventOverhead is what CloudWatch Logs adds to the size of each event, in bytes.
const eventOverhead = 26

// BenchmarkPrice measures what AWS bills by volume, for the price in README.md and docs/operate/managed-servers.md.
// It needs a quiet machine: on a starved one, reconnections and changes of health fill the audit log.
func BenchmarkPrice(b *testing.B) {
	// This sink writes to the server's own log, so that one run has the audit log with and without the reports.
	sink := object{"type": "file", "format": "json", "path": "/dev/stdout", "delivery_guarantee": "best-effort", "exclude": []string{"GET"}}
	s := New(b, Config{Servers: 3, ExtraConfig: object{"audit": object{"sink": object{"second": sink}}}})
	reportVolumes(b, s, "only the servers", func() { time.Sleep(time.Minute) }) // The sleep is the period that is measured.
	s.Start(b, pricedServices()...)

	var defaults object
	_, err := s.API.Raw().Query("/v1/config/proxy-defaults/global", &defaults, nil)
	Must(b, err)
	defaults["Config"] = object{"cloudwatch_metrics": true}
	s.write(b, defaults)

	reportVolumes(b, s, "ten tasks", func() { time.Sleep(2 * time.Minute) }) // The sleep is the period that is measured.
	reportVolumes(b, s, "a deployment of one task", func() {
		service := s.Service("service-4")
		service.Deploy(b, func(*ServiceSpec) {})
		service.AwaitSteady(b)
	})
}

// pricedServices returns ten services of one task. Seven call three others, and two of these have a load balancer.
func pricedServices() []ServiceSpec {
	specs := make([]ServiceSpec, 10)
	for i := range specs {
		specs[i] = ServiceSpec{Name: fmt.Sprint("service-", i), Port: 8080}
		if i < 2 {
			specs[i].LoadBalancer = &LoadBalancer{HealthInterval: 5 * time.Second}
			specs[i].LoadBalancerPort = 20080
		}
	}
	for caller, firstCalled := range []int{4, 4, 4, 4, 7, 7, 7} {
		for _, called := range specs[firstCalled : firstCalled+3] {
			specs[caller].Calls = append(specs[caller].Calls, workload.Load{To: called.Name, Rate: 1})
		}
	}
	return specs
}

// reportVolumes prints the bytes, and the requests to AWS, that the system produces during a phase.
func reportVolumes(b *testing.B, s *System, name string, phase func()) {
	var mu sync.Mutex
	requests := map[string]int{}
	s.VPC.SetFault(func(service, action string) (none awslocal.Fault) {
		mu.Lock()
		defer mu.Unlock()
		requests[service+":"+action]++
		return none
	})
	before := readVolumes(b, s)
	start := time.Now()
	phase()

	after := readVolumes(b, s)
	fmt.Printf("%s, %v:\n", name, time.Since(start).Round(time.Second))
	for _, subject := range slices.Sorted(maps.Keys(after)) {
		if added := after[subject] - before[subject]; added > 0 {
			fmt.Printf("%10d bytes  %s\n", added, subject)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	fmt.Println("requests to AWS:", requests)
}

// readVolumes returns the bytes that the running tasks have logged, and that the servers have sent and received, by subject.
func readVolumes(b *testing.B, s *System) map[string]int {
	volumes := map[string]int{}
	addLog := func(log, auditSubject, otherSubject string) {
		for line := range strings.Lines(log) {
			var event struct {
				Payload *struct{ Request struct{ Action string } }
			}
			size := len(line) + eventOverhead
			if json.Unmarshal([]byte(line), &event) != nil || event.Payload == nil {
				volumes[otherSubject] += size
				continue
			}
			volumes[auditSubject] += size
			volumes[auditSubject+": "+event.Payload.Request.Action] += size
		}
	}

	for _, task := range s.Plane.Tasks() {
		addLog(task.Log("audit"), "audit log", "servers' log")
		addLog(task.Log(controlplane.Container), "audit log with reports", "servers' log")
		for line := range strings.Lines((&Task{task}).Shell(b, controlplane.Container, "grep : /proc/net/dev | grep -v lo:")) {
			fields := strings.Fields(line)
			for subject, column := range map[string]int{"received by servers": 1, "sent by servers": 9} {
				count, err := strconv.Atoi(fields[column])
				Must(b, err)
				volumes[subject] += count
			}
		}
	}
	for _, service := range s.Services() {
		for _, task := range service.Tasks() {
			addLog(task.Log(SidecarContainer), "", "sidecars' log, with metrics")
		}
	}
	return volumes
}
