package agentproc

import (
	"testing"
	"testing/synctest"
)

// The process prints more lines than are kept before the waiting goroutine runs.
func TestAwait_DroppedLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Process{Keep: 2, News: NewNotifier(), Done: make(chan struct{})}
		said := make(chan error)
		go func() { said <- p.Await("ready", 1) }()
		synctest.Wait()
		for _, line := range []string{"ready", "a", "b", "c"} {
			p.add(line)
		}
		p.News.notify()
		if err := <-said; err != nil {
			t.Error(err)
		}
		if p.Log() != "b\nc" {
			t.Errorf("kept %q", p.Log())
		}
	})
}
