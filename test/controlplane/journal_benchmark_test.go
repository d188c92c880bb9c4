//go:build linux && (ci || release)

package controlplane

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/workload"
)

// uploadTime is the time of each request to S3 in the benchmarks. AWS documents 100 to 200 ms for a small object.
const uploadTime = 150 * time.Millisecond

// measured is a system whose requests to S3 are slow and counted.
type measured struct {
	*harness.System
	name string

	mu       sync.Mutex                // guards the fields below
	requests map[string]int            // by action
	uploads  map[*awslocal.Object]bool // all that the bucket has had
	objects  map[string]int            // uploaded, by kind
	bytes    map[string]int            // uploaded, by kind
	most     int                       // objects in the bucket at once
}

func newMeasured(b *testing.B, name, commit string) *measured {
	m := &measured{System: harness.New(b, harness.Config{Servers: 3, Commit: commit}), name: name, uploads: map[*awslocal.Object]bool{}}
	m.resetCounts()
	m.VPC.SetFault(func(service, action string) awslocal.Fault {
		if service != "s3" {
			return awslocal.Fault{}
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.requests[action]++
		m.countUploads()
		return awslocal.Fault{Delay: uploadTime}
	})
	return m
}

// countUploads adds the new objects of the bucket. It runs before each request, so it misses none. The caller holds m.mu.
func (m *measured) countUploads() {
	objects, _ := m.AWS.Objects(m.Plane.Config.Bucket)
	m.most = max(m.most, len(objects))
	for key, object := range objects {
		if m.uploads[object] {
			continue
		}
		m.uploads[object] = true
		kind := key
		if strings.HasPrefix(key, journalPrefix) {
			kind = "journal"
		} else if strings.HasPrefix(key, "snapshots/") {
			kind = "snapshots"
		}
		m.objects[kind]++
		m.bytes[kind] += len(object.Content)
	}
}

// resetCounts returns the counts since its last call.
func (m *measured) resetCounts() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.requests != nil {
		m.countUploads()
	}
	text := fmt.Sprintf("requests %v, at most %d objects", m.requests, m.most)
	for _, kind := range slices.Sorted(maps.Keys(m.objects)) {
		text += fmt.Sprintf("; %s: %d uploads, %d bytes", kind, m.objects[kind], m.bytes[kind])
	}
	m.requests, m.objects, m.bytes, m.most = map[string]int{}, map[string]int{}, map[string]int{}, 0
	return text
}

// reportRequests prints what some systems send to S3 during a phase.
func reportRequests(name string, phase func(), systems ...*measured) {
	for _, m := range systems {
		m.resetCounts()
	}
	began := time.Now()
	phase()
	for _, m := range systems {
		fmt.Printf("%s, %s, S3 in %v: %s\n", name, m.name, time.Since(began).Round(time.Second), m.resetCounts())
	}
}

// timeWrites runs writers for some time, and returns how long each write took. Each pauses for a random time up to maxPause.
func (m *measured) timeWrites(b *testing.B, writers int, maxPause, duration time.Duration) (times []time.Duration) {
	var mu sync.Mutex
	var running sync.WaitGroup
	clients := make([]*api.Client, writers)
	for i := range clients { // each has its own connection to any server
		var err error
		clients[i], err = m.Plane.Client(nil)
		harness.Must(b, err)
		_, err = clients[i].Status().Leader()
		harness.Must(b, err)
	}

	end := time.Now().Add(duration)
	for i, client := range clients {
		running.Go(func() {
			r := rand.New(rand.NewPCG(uint64(i), 0))
			for time.Now().Before(end) {
				time.Sleep(upTo(r, maxPause+1))
				pair := &api.KVPair{Key: fmt.Sprint("writers/", i), Value: fmt.Appendf(nil, "%x%x%x%x", r.Int(), r.Int(), r.Int(), r.Int())}
				began := time.Now()
				if _, err := client.KV().Put(pair, nil); err != nil {
					b.Error(err)
					return
				}
				mu.Lock()
				times = append(times, time.Since(began))
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return times
}

func percentile(times []time.Duration, percent int) time.Duration {
	return slices.Sorted(slices.Values(times))[(len(times)-1)*percent/100].Round(time.Millisecond)
}

func describeTimes(times []time.Duration) string {
	return fmt.Sprintf("median %v, 99th percentile %v, maximum %v", percentile(times, 50), percentile(times, 99), percentile(times, 100))
}

// BenchmarkJournal_Writes measures the time and the price of writes of 64 bytes to three servers. It needs a quiet machine.
func BenchmarkJournal_Writes(b *testing.B) {
	m := newMeasured(b, "this tree", "")
	for _, phase := range []struct {
		name               string
		writers            int
		maxPause, duration time.Duration
	}{
		{name: "one writer with pauses", writers: 1, maxPause: 500 * time.Millisecond, duration: 20 * time.Second},
		{name: "8 writers at random moments", writers: 8, maxPause: 500 * time.Millisecond, duration: 30 * time.Second},
		{name: "64 writers", writers: 64, duration: time.Minute},
		{name: "one writer that never stops", writers: 1, duration: 2 * time.Minute},
	} {
		reportRequests(phase.name, func() {
			times := m.timeWrites(b, phase.writers, phase.maxPause, phase.duration)
			fmt.Printf("%s: %.1f writes a second; %s\n", phase.name, float64(len(times))/phase.duration.Seconds(), describeTimes(times))
		}, m)
	}
}

// newComparison returns servers of the last release, and of this tree.
func newComparison(b *testing.B) []*measured {
	return []*measured{newMeasured(b, "last release", programs.LastRelease), newMeasured(b, "this tree", "")}
}

// BenchmarkJournal_Mesh counts the requests to S3 of a mesh without writes and of a deployment, beside those of the last release.
func BenchmarkJournal_Mesh(b *testing.B) {
	both := newComparison(b)
	for _, m := range both {
		m.Start(b, harness.ServiceSpec{Name: "api", Port: 8080, Tasks: 3},
			harness.ServiceSpec{Name: "web", Calls: []workload.Load{{To: "api", Rate: 1}}})
	}
	time.Sleep(time.Minute) // for the uploads that the starts have caused

	reportRequests("four running tasks", func() { time.Sleep(3 * time.Minute) }, both...) // The sleep is the period that is measured.
	for _, m := range both {
		reportRequests("a deployment of three tasks", func() { redeploy(b, m.Service("api")) }, m)
	}
}

// BenchmarkJournal_TaskStart compares the time from RunTask until a task's proxy is registered, and until it passes, with the last
// release. The second includes a wait for ECS's health check, which hides small differences. It needs a quiet machine.
func BenchmarkJournal_TaskStart(b *testing.B) {
	const starts = 15
	both := newComparison(b)
	var registered, passing [2][]time.Duration
	for range starts {
		for i, m := range both {
			definition := m.Register(b, harness.ServiceSpec{Name: "job", Port: 8080})
			began := time.Now()
			task := m.Run(b, definition)
			m.awaitProxy(b, task, false)
			registered[i] = append(registered[i], time.Since(began))
			m.awaitProxy(b, task, true)
			passing[i] = append(passing[i], time.Since(began))
			task.Stop("measured")
			task.AwaitStopped(b)
		}
	}

	for state, times := range map[string][2][]time.Duration{"registered": registered, "passing": passing} {
		for i, m := range both {
			fmt.Printf("%s, %s: %s\n", state, m.name, describeTimes(times[i]))
		}
		b.ReportMetric(float64(percentile(times[1], 50))/float64(percentile(times[0], 50)), state+"/last-release")
	}
}

func (m *measured) awaitProxy(b *testing.B, task *harness.Task, passing bool) {
	for options := new(api.QueryOptions); ; {
		instances, meta, err := m.API.Health().Connect("job", "", passing, options)
		harness.Must(b, err)
		if slices.ContainsFunc(instances, func(e *api.ServiceEntry) bool { return strings.Contains(e.Service.ID, task.ID) }) {
			return
		}
		options.WaitIndex = meta.LastIndex
	}
}
