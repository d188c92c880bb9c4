// Package testkit has helpers for the tests of several packages.
package testkit

import (
	"bytes"
	"flag"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"
)

// RaiseParallel runs at least n parallel tests at a time, unless -parallel is given. TestMain calls it in packages whose
// tests mostly wait, since the default is the number of cores.
func RaiseParallel(n int) {
	if err := flag.Set("test.parallel", strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err) // outside a test binary
	}
}

// Eventually polls a condition that has no event, and fails the test if it is still false after a minute.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for timeout := time.After(time.Minute); !ok(); {
		select {
		case <-tick.C:
		case <-timeout:
			t.Fatalf("waited for %s", what)
		}
	}
}

// Buffer is a buffer that can be read while a log is written to it. The zero value is empty.
type Buffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write implements io.Writer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns the content.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
