package logqueue

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestQueue_BlockedDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const format, kept, dropped = "%1023d\n", 1 + maxQueued/1024, 500
		reader, writer := io.Pipe()
		q := New(writer)
		var want strings.Builder
		for i := range kept + dropped {
			fmt.Fprintf(q, format, i)
			synctest.Wait()
			if i < kept {
				fmt.Fprintf(&want, format, i)
			}
		}
		limited, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		q.Flush(limited)

		go func() {
			q.Flush(t.Context())
			fmt.Fprintln(q, "the last line")
			q.Flush(t.Context())
			writer.Close()
		}()
		got, _ := io.ReadAll(reader)
		rest, inOrder := strings.CutPrefix(string(got), want.String())
		if !inOrder || !strings.HasSuffix(rest, "lines=500\nthe last line\n") {
			t.Errorf("the first lines are in order: %t, and followed by %.200q, want the number of dropped ones and the last", inOrder, rest)
		}
	})
}
