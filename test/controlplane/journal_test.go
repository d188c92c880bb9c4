//go:build ci || release

package controlplane

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/test/support/alarm"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/tier"
)

const journalPrefix = "snapshots/0-journal/"

// journal returns the objects of the journal, by key.
func (s *idle) journal() map[string]*awslocal.Object {
	objects, _ := s.AWS.Objects(s.Config.Bucket)
	maps.DeleteFunc(objects, func(key string, _ *awslocal.Object) bool { return !strings.HasPrefix(key, journalPrefix) })
	return objects
}

// putInJournal writes a key, and returns the objects that the journal has gained meanwhile.
func (s *idle) putInJournal(key string) map[string]*awslocal.Object {
	s.t.Helper()
	before := s.journal()
	s.put(key)
	added := s.journal()
	maps.DeleteFunc(added, func(key string, _ *awslocal.Object) bool { return before[key] != nil })
	if len(added) == 0 {
		s.t.Fatalf("SAFETY: the write of %s was acknowledged without an upload", key)
	}
	return added
}

// report returns that of the last recovery.
func (s *idle) report() (record recovery.Record) {
	s.t.Helper()
	pair := s.get(recovery.Key)
	if pair == nil {
		s.t.Fatal("no recovery is reported")
	}
	s.must(json.Unmarshal(pair.Value, &record))
	return record
}

// awaitRecoveryAlarm evaluates the module's alarms a minute after the status line with the recovery.
func (s *idle) awaitRecoveryAlarm() {
	s.t.Helper()
	s.awaitLog(`"Recovered":1`)
	now := time.Now()
	var log []alarm.Event
	for line := range strings.Lines(s.Tasks()[0].Log(controlplane.Container)) {
		log = append(log, alarm.Event{Time: now, Message: line})
	}
	if fired := s.FiredAlarms(log, now, now.Add(time.Minute)); !slices.Contains(fired, "lictor-recovered") {
		s.t.Errorf("the alarms %q fire, want lictor-recovered", fired)
	}
}

// A start takes what precedes a gap or damage, reports the loss, and leaves the rest for an operator.
func TestJournal_GapOrDamage(t *testing.T) {
	tier.In(t, "release:servers")
	t.Parallel()
	for name, harm := range map[string]func(s *idle, key string, content []byte){
		"deleted":   func(s *idle, key string, _ []byte) { s.deleteObject(key) },
		"truncated": func(s *idle, key string, content []byte) { s.putObject(key, bytes.NewReader(content[:len(content)/2])) },
		"a changed bit": func(s *idle, key string, content []byte) {
			content[len(content)/2] ^= 1
			s.putObject(key, bytes.NewReader(content))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
			s.Config.Timers.SnapshotSeconds = 3600
			s.Create(1)
			s.AwaitSteady()
			s.awaitLog("saved a snapshot")
			s.putInJournal("before")
			harmed := s.putInJournal("harmed")
			rest := s.putInJournal("after")
			maps.Copy(rest, s.putInJournal("last"))
			crashAll(s.Service)
			for key, object := range harmed {
				harm(s, key, bytes.Clone(object.Content))
			}

			s.Config.Timers.SnapshotSeconds = 1
			s.Deploy(nil)
			s.Scale(1)
			s.expect("before", true)
			for _, key := range []string{"harmed", "after", "last"} {
				if s.get(key) != nil {
					t.Errorf("SAFETY: the key %q was replayed across the harmed object", key)
				}
			}
			s.awaitRecoveryAlarm()
			first := s.report()
			if first.Complete {
				t.Errorf("SAFETY: the recovery is reported as complete: %+v", first)
			}
			s.expectKeptByPruning(rest)

			// A second recovery loses nothing, but still reports the first loss, since nobody has deleted that report.
			s.put("later")
			kill(s.Tasks()...)
			s.expect("later", true)
			second := s.report()
			if second.Complete || !second.Time.After(first.Time) || !second.MissingSince.Equal(first.MissingSince) {
				t.Errorf("SAFETY: the second report is %+v, want a later Time and the loss of %+v", second, first)
			}
			s.expectKeptByPruning(rest)
		})
	}
}

// expectKeptByPruning waits until the leader has pruned an object that is newer than some others, which must still be in the bucket.
func (s *idle) expectKeptByPruning(kept map[string]*awslocal.Object) {
	s.t.Helper()
	newer := s.putInJournal("pruned")
	s.Await("the pruning of the journal", 0, func() error {
		s.put("written")
		for key := range s.journal() {
			if newer[key] != nil {
				return fmt.Errorf("it still has %s", key)
			}
		}
		return nil
	})
	objects, _ := s.AWS.Objects(s.Config.Bucket)
	for key, want := range kept {
		if objects[key] == nil || objects[key].ETag != want.ETag {
			s.t.Errorf("SAFETY: %s, which follows the harmed object, was deleted or replaced", key)
		}
	}
}

// The journal reaches back to the third-newest snapshot.
func TestJournal_DamagedSnapshots(t *testing.T) {
	tier.In(t, "release:servers")
	t.Parallel()
	s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
	s.Create(1)
	s.AwaitSteady()
	var keys []string
	for _, damaged := range []int{1, 2} {
		for first := s.snapshots(); len(slices.DeleteFunc(s.snapshots(), isIn(first))) < 5; {
			keys = append(keys, fmt.Sprint("keys/", len(keys)))
			s.put(keys[len(keys)-1])
			time.Sleep(100 * time.Millisecond) // the pace of the writes
		}
		crashAll(s.Service)
		all := s.snapshots()
		for _, key := range all[len(all)-damaged:] {
			s.putObject(key, strings.NewReader("damaged"))
		}
		s.Scale(1)

		var stored []string
		s.call("the keys", func(c *api.Client) (err error) {
			stored, _, err = c.KV().Keys("keys/", "", nil)
			return err
		})
		if lost := slices.DeleteFunc(slices.Clone(keys), isIn(stored)); len(lost) > 0 {
			t.Fatalf("SAFETY: with %d damaged snapshots, %q of %d keys are lost", damaged, lost, len(keys))
		}
		if got := s.report(); !got.Complete {
			t.Errorf("with %d damaged snapshots the report is %+v, want Complete", damaged, got)
		}
	}
}

func isIn(list []string) func(string) bool {
	return func(s string) bool { return slices.Contains(list, s) }
}

// A client that never stops writing causes an upload after another. Each request to S3 takes equally long, so deleting one object
// after another would fall behind.
func TestJournal_PruningKeepsPace(t *testing.T) {
	tier.In(t, "release:servers")
	t.Parallel()
	const (
		interval    = 5 * time.Second // of snapshots
		requestTime = 50 * time.Millisecond
		// The journal has three intervals when the next snapshot is due, and pruning gets a fourth.
		maxObjects = int(4 * interval / requestTime)
	)
	s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
	s.Config.Timers.SnapshotSeconds = int(interval.Seconds())
	s.Create(1)
	s.AwaitSteady()
	client, err := s.Client(s.Tasks()[0])
	s.must(err)
	s.AWS.SetFault("s3", awslocal.Fault{Delay: requestTime})

	uploaded, most := map[string]bool{}, 0
	for writes := 0; len(uploaded) < 3*maxObjects; writes++ {
		if writes > 6*maxObjects {
			t.Fatalf("%d writes have caused only %d uploads", writes, len(uploaded))
		}
		_, err := client.KV().Put(&api.KVPair{Key: "written"}, nil)
		s.must(err)
		journal := s.journal()
		for key := range journal {
			uploaded[key] = true
		}
		most = max(most, len(journal))
	}
	t.Logf("REPORT: of %d uploaded objects, the journal had at most %d at once", len(uploaded), most)
	if most > maxObjects {
		t.Errorf("the journal has had %d objects, want at most %d", most, maxObjects)
	}
}

// The alert LictorNoRecentBackup counts this series.
func TestJournal_SnapshotsCountAsBackups(t *testing.T) {
	tier.In(t, "release:servers")
	t.Parallel()
	s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
	s.Create(1)
	s.AwaitSteady()
	transport, err := s.Transport()
	s.must(err)
	token, err := s.Secret(s.Config.Secrets.ManagementToken)
	s.must(err)

	const series = `consul_http_operation_count{operation="snapshot.save",outcome="ok"}`
	s.Await("the metric", time.Minute, func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet,
			"https://"+s.Config.DNSName+":8501/v1/agent/metrics?format=prometheus", nil)
		s.must(err)
		req.Header.Set("X-Consul-Token", token)
		res, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		metrics, err := io.ReadAll(res.Body)
		if err == nil && !strings.Contains(string(metrics), series) {
			err = fmt.Errorf("the response with status %d lacks %s", res.StatusCode, series)
		}
		return err
	})
}
