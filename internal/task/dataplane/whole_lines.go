package dataplane

import (
	"bytes"
	"io"
)

// maxLine is the length at which wholeLines ends a line. Log drivers split lines at 16 KiB already.
const maxLine = 64 << 10

// wholeLines passes on only complete lines. Envoy writes its access log in blocks that end anywhere, and CloudWatch ignores
// metrics in the middle of another line.
type wholeLines struct {
	out     io.Writer // must not mix concurrent writes
	partial []byte
}

// Write never fails, since Envoy would block on a pipe that nobody reads.
func (w *wholeLines) Write(text []byte) (int, error) {
	end := bytes.LastIndexByte(text, '\n') + 1
	if end > 0 {
		lines := append(w.partial, text[:end]...)
		_, _ = w.out.Write(lines)
		w.partial = lines[:0]
	}

	w.partial = append(w.partial, text[end:]...)
	if len(w.partial) >= maxLine {
		w.flush()
	}
	return len(text), nil
}

// flush ends an incomplete line.
func (w *wholeLines) flush() {
	if len(w.partial) > 0 {
		_, _ = w.Write([]byte("\n"))
	}
}
