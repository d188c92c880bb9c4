package dev

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
)

// Both services replace their tasks for as long as lictor dev runs, not only until the first tasks are healthy.
func TestStartPair_ReplacesStoppedTasks(t *testing.T) {
	aws, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	if err == nil {
		err = aws.Start(t.Context(), "")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer aws.Close()
	ctx, cancel := context.WithCancel(t.Context())
	w := &world{aws: aws, report: &report{out: io.Discard, now: time.Now}}
	if w.containers, err = taskrun.New(aws, taskrun.Options{Dir: t.TempDir(), HealthInterval: pollInterval}); err != nil { // processes do
		t.Fatal(err)
	}
	defer w.replacing.Wait()
	defer w.containers.Close()
	defer cancel()
	for _, name := range []string{"orders", "billing"} {
		d, err := taskdef.Parse([]byte(`{"family":"` + name + `","taskRoleArn":"arn:aws:iam::` + account + `:role/consul-ecs/web",
			"containerDefinitions":[{"name":"` + name + `","image":"sh","command":["sleep","600"],"healthCheck":{"command":["CMD","true"],"timeout":60}}]}`))
		if err != nil {
			t.Fatal(err)
		}
		w.pair = append(w.pair, &containerService{service: &service{name: name, definition: d}, replaced: make(chan *taskrun.Task, 1)})
	}
	if _, err := w.startPair(ctx); err != nil {
		t.Fatal(err)
	}
	for _, s := range w.pair {
		s.task.Stop("test")
		if next := <-s.replaced; next.ID == s.task.ID {
			t.Errorf("%s has the same task", s.name)
		}
	}
}
