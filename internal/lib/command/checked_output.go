package command

import (
	"io"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/term"
)

// output stores the first write error, because most commands print with functions whose errors are not checked.
type output struct {
	io.Writer
	mu      sync.Mutex // guards err, note and failure
	err     error
	note    string      // printed to Err after the output
	failure string      // see FailAtEnd
	used    atomic.Bool // the output may have content
}

func (o *output) Write(b []byte) (int, error) {
	o.used.Store(true)
	n, err := o.Writer.Write(b)
	if err != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.err == nil {
			o.err = err
		}
	}
	return n, err
}

// Note prints text to Err after the output. A later note replaces an earlier one.
func (e *Env) Note(text string) {
	if o, ok := e.Out.(*output); ok {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.note = text
	}
}

// FailAtEnd lets the command continue, and then prints text to Err and exits with ExitFailure, whatever the command returns. A later text
// replaces an earlier one.
func (e *Env) FailAtEnd(text string) {
	if o, ok := e.Out.(*output); ok {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.failure = text
	}
}

// readTogether reports whether both streams go to the same reader, as after 2>&1: a note would be part of the JSON.
func readTogether(out, err io.Writer) bool {
	a, ok := out.(*os.File)
	b, ok2 := err.(*os.File)
	if !ok || !ok2 {
		return false
	}
	first, failed := a.Stat()
	second, failed2 := b.Stat()
	return failed == nil && failed2 == nil && os.SameFile(first, second) && !term.IsTerminal(int(a.Fd()))
}

// result returns the note, the text of FailAtEnd and the first write error.
func (o *output) result() (note, failure string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.note, o.failure, o.err
}

// RawOut returns the unwrapped Out: for child processes with direct output, for terminals, and for logs, where write
// errors do not change the exit code.
func (e *Env) RawOut() io.Writer {
	if o, ok := e.Out.(*output); ok {
		o.used.Store(true)
		return o.Writer
	}
	return e.Out
}
