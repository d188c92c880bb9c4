package fsm

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// liveMemory measures the memory in use while a snapshot is written.
type liveMemory struct{ most, written int }

func (m *liveMemory) Write(b []byte) (int, error) {
	if before := m.written; (before+len(b))>>24 > before>>24 { // each 16 MB
		runtime.GC()
		var now runtime.MemStats
		runtime.ReadMemStats(&now)
		m.most = max(m.most, int(now.HeapAlloc))
	}
	m.written += len(b)
	return len(b), nil
}

// Only a few large rows are in memory at once, with any number of processors.
func TestWriteSnapshot_MemoryForLargeRows(t *testing.T) {
	tier.In(t, "ci:long")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	m := newMachine()
	tx, value := m.store.Write(m.index), make([]byte, 512<<10)
	for i := range 400 {
		if _, err := tx.PutKV(kv.Pair{Scope: tenancy.Default, Key: fmt.Sprint(i), Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	tx.Commit()
	var memory liveMemory
	if err := WriteSnapshot(&memory, m.store.Read()); err != nil {
		t.Fatal(err)
	}
	if memory.written < 400*len(value) || memory.most > 50<<20 {
		t.Errorf("wrote %d MB with %d MB of memory", memory.written>>20, memory.most>>20)
	}
}
