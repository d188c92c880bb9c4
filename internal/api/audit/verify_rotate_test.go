package audit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// A log that an agent writes and rotates during Verify has no faults, for any number of kept files.
func TestVerify_WhileFilesRotate(t *testing.T) {
	for _, keep := range []int{0, 1, 2, 3} {
		t.Run(fmt.Sprintf("%d kept", keep), func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "audit.log")
			f, err := logging.OpenFile(logging.FileConfig{Path: path, RotateBytes: 1, MaxFiles: keep})
			if err != nil {
				t.Fatal(err)
			}
			at := newChain()
			write := func() {
				if err := f.Append(at.seal(nil, []byte(`{"created_at":"now"`), 0), false); err != nil {
					t.Error(err)
				}
			}
			write()
			stop, done := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(done)
				for n := 0; keep != 0 || n < 30; n++ {
					select {
					case <-stop:
						return
					default:
						write()
					}
				}
			}()
			for range 100 {
				r, err := Verify([]string{path}, nil, false)
				if err != nil || len(r.Faults) > 0 {
					t.Errorf("%+v, %v", r, err)
					break
				}
				if keep == 0 && r.First != 1 {
					t.Errorf("the trail begins with event %d", r.First)
					break
				}
			}
			close(stop)
			<-done
			if err := f.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// If files were removed after they were listed, lines are missing only if an older file still exists.
func TestVerify_FileRemovedAfterListing(t *testing.T) {
	for _, tt := range []struct {
		name    string
		removed []int // after the first file was read
		faults  int
	}{
		{name: "by a rotation", removed: []int{0, 1}},
		{name: "from the middle", removed: []int{1}, faults: 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "audit.log")
			f, err := logging.OpenFile(logging.FileConfig{Path: path, RotateBytes: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			at := newChain()
			for range 4 {
				if err := f.Append(at.seal(nil, []byte(`{"created_at":"now"`), 0), false); err != nil {
					t.Fatal(err)
				}
			}
			v := verifier{}
			files, err := v.collect([]string{path})
			if err != nil || len(files) != 4 {
				t.Fatal(files, err)
			}
			defer v.active.Close()
			if err := v.file(files[0]); err != nil {
				t.Fatal(err)
			}
			for _, i := range tt.removed {
				if err := os.Remove(files[i]); err != nil {
					t.Fatal(err)
				}
			}
			if err := v.files(files[1:], true); err != nil {
				t.Fatal(err)
			}
			if len(v.report.Faults) != tt.faults || v.at.seq != 4 {
				t.Errorf("%+v", v.report)
			}
		})
	}
}

// Retention removes whole files. Each other start of the log is a fault, also after restarts.
func TestVerify_RemovedBeginning(t *testing.T) {
	for name, sink := range map[string]Sink{"never": {}, "size": {RotateBytes: 2000}, "age": {RotateDuration: time.Nanosecond}} {
		sink.Type, sink.Path = TypeFile, filepath.Join(t.TempDir(), "audit.log")
		for range 4 {
			l := open(t, Config{Sinks: []Sink{sink}})
			for range 2 {
				operate(t, l, 1)
				sync1(l)
			}
			l.Close()
		}
		all, err := Verify([]string{sink.Path}, nil, false)
		if err != nil || (len(all.Files) == 1) != (name == "never") {
			t.Fatalf("rotation by %s: Verify() = %+v, %v", name, all, err)
		}
		for _, path := range all.Files {
			lines := strings.SplitAfter(string(readFile(t, path)), "\n")
			for removed := range len(lines) - 1 {
				write(t, path, strings.Join(lines[removed:], ""))
				if r, err := Verify([]string{sink.Path}, []string{all.Head}, false); err != nil || len(r.Faults) != min(removed, 1) {
					t.Errorf("rotation by %s: Verify() without %d lines = %+v, %v, want %d faults", name, removed, r, err, min(removed, 1))
				}
			}
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
	}
}
