package fsm

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/test/support/testkit"
)

// large returns a snapshot of many chunks, which are decoded at the same time.
func large(t *testing.T) []byte {
	t.Helper()
	m := setUp(t)
	for i := range 100 {
		if err := m.apply(t, KVOp{Verb: kv.Set, Pair: pair(fmt.Sprintf("large/%04d", i), strings.Repeat("x", 8000))})[0]; err != nil {
			t.Fatal(err)
		}
	}
	return m.snapshot(t).Bytes()
}

// Of several faults the first one counts, also if a later part is decoded or read before.
func TestRestore_DamagedLargeSnapshot(t *testing.T) {
	good := large(t)
	at := func(i int) int { return bytes.Index(good, fmt.Appendf(nil, "large/%04d", i)) }
	nested := func(b []byte, i int) []byte { // the key becomes an array
		b[at(i)-1] = 0xdd
		return b
	}
	tests := []struct {
		name   string
		damage func(b []byte) []byte
		says   string
	}{
		{"a row in the middle", func(b []byte) []byte { return nested(b, 50) }, "*kv.Pair"},
		{"a row, and the end is missing", func(b []byte) []byte { return nested(b, 50)[:at(60)] }, "*kv.Pair"},
		{"the end is missing before a damaged row", func(b []byte) []byte { return nested(b, 60)[:at(50)] }, "truncated"},
		{"a value in the middle", func(b []byte) []byte { b[at(50)+4000] ^= 1; return b }, "checksum mismatch"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			m := setUp(t)
			before := m.dump(t)
			if err := m.Restore(io.NopCloser(bytes.NewReader(tc.damage(bytes.Clone(good))))); err == nil || !strings.Contains(err.Error(), tc.says) {
				t.Errorf("got %v, want %q in it", err, tc.says)
			}
			if m.dump(t) != before {
				t.Error("something changed")
			}
		})
	}
}

// A request handler recovers from a panic, and then nothing may read the snapshot any more.
func TestRows_Panic(t *testing.T) {
	good, before := large(t), runtime.NumGoroutine()
	func() {
		defer func() { _ = recover() }()
		_ = Rows(bytes.NewReader(good), func(string, any) error { panic("no") })
	}()
	testkit.Eventually(t, "the end of all goroutines", func() bool { return runtime.NumGoroutine() <= before })
}
