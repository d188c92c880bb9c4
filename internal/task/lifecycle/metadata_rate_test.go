package lifecycle

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/registration"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// countedMetadata serves the metadata of a healthy task and counts requests.
type countedMetadata struct {
	text  string
	reads atomic.Int64
}

func (m *countedMetadata) RoundTrip(*http.Request) (*http.Response, error) {
	m.reads.Add(1)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(m.text))}, nil
}

// The ECS agent of an EC2 instance accepts 40 requests per second for metadata and credentials of all tasks.
func TestHealthSync_MetadataReadsOfManyTasks(t *testing.T) {
	const tasks, limit = 40, 40
	container := func(name string) map[string]any {
		return map[string]any{"Name": name, "KnownStatus": "RUNNING", "Health": map[string]any{"status": "HEALTHY"}}
	}
	text, err := json.Marshal(map[string]any{"TaskARN": tasktest.TaskARN, "Cluster": "prod",
		"Containers": []any{container("app"), container(taskenv.DataplaneContainer)}})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		metadata := &countedMetadata{text: string(text)}
		log := slog.New(slog.DiscardHandler)
		for i := range tasks {
			in := &taskenv.Env{
				Config: &ecsconfig.Config{HealthSyncContainers: []string{"app"}, Dataplane: i%2 == 0}, Log: log,
				Metadata: &taskmeta.Client{URI: "http://metadata", HTTP: &http.Client{Transport: metadata}},
			}
			if in.Task, err = in.Metadata.Task(t.Context()); err != nil {
				t.Fatal(err)
			}
			s := &Task{Env: in, registry: silentRegistry{}, waits: taskenv.MetadataWaits, checkInterval: time.Hour}
			go s.reportHealth(t.Context(), nil)
		}
		time.Sleep(time.Minute)
		if got := metadata.reads.Load() / 60; got > limit/2 {
			t.Errorf("%d tasks make %d requests a second", tasks, got)
		}
	})
}

type silentRegistry struct{ registry }

func (silentRegistry) Report(context.Context, registration.Health) error { return nil }
