package logging

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A partial line would break the chain of an audit log, and the complete lines of a failed write would be repeated.
func TestFile_FailedWriteIsRemoved(t *testing.T) {
	const before, failed, after = "first\n", "second\nthird\n", "fourth\n"
	for name, fits := range map[string]uint64{"nothing fits": 0, "a part of a line fits": 3, "one of two lines fits": 7} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "audit.log")
			if err := os.WriteFile(path, []byte(before), 0o600); err != nil {
				t.Fatal(err)
			}
			f, err := OpenFile(FileConfig{Path: path})
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			withFileSizeLimit(t, uint64(len(before))+fits, func() { _, err = f.Write([]byte(failed)) })
			if !errors.Is(err, syscall.EFBIG) {
				t.Fatalf("Write() = %v, want %v", err, syscall.EFBIG)
			}
			if _, err := f.Write([]byte(after)); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(path); string(got) != before+after {
				t.Errorf("the file has %q (%v), want %q", got, err, before+after)
			}
		})
	}
}

// withFileSizeLimit calls write as on a full disk. The limit applies to the whole process, so the test must not be parallel.
func withFileSizeLimit(t *testing.T, size uint64, write func()) {
	t.Helper()
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: size, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	write()
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
}
