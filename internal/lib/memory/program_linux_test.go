package memory

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// residentFiles returns the resident memory of mapped files in KiB.
func residentFiles(t *testing.T) int {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), "RssFile:")
	n, err := strconv.Atoi(strings.Fields(rest)[0])
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestUnmapProgram(t *testing.T) {
	before := residentFiles(t)
	UnmapProgram()
	if after := residentFiles(t); after >= before {
		t.Errorf("%d KiB of files are resident, and were %d", after, before)
	}
}

// In position-independent programs the loader writes addresses into constants, and then makes them read-only.
func TestUnmapProgram_ChangedPages(t *testing.T) {
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	page, err := syscall.Mmap(int(program.Fd()), 0, os.Getpagesize(), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Munmap(page) }()
	page[0] = 'x' // an executable begins with another byte
	if err := syscall.Mprotect(page, syscall.PROT_READ); err != nil {
		t.Fatal(err)
	}
	UnmapProgram()
	if page[0] != 'x' {
		t.Errorf("the changed byte is now %q", page[0])
	}
}

func TestUnchangedMappings(t *testing.T) {
	const program = "/opt/my programs/lictor"
	for _, tc := range []struct {
		name, line, anonymous, swap string
		want                        []mapping
	}{
		{"code", "00400000-02400000 r-xp 00000000 fe:00 7    " + program, "0", "0", []mapping{{0x400000, 0x2400000}}},
		{"variables", "00400000-02400000 rw-p 00000000 fe:00 7    " + program, "0", "0", nil},
		{"another file", "00400000-02400000 r-xp 00000000 fe:00 7    /opt/lictor", "0", "0", nil},
		{"changed", "00400000-02400000 r--p 00000000 fe:00 7    " + program, "4", "0", nil},
		{"changed and swapped out", "00400000-02400000 r--p 00000000 fe:00 7    " + program, "0", "4", nil},
	} {
		smaps := tc.line + "\nSize:  32768 kB\nAnonymous:  " + tc.anonymous + " kB\nSwap:  " + tc.swap + " kB\nVmFlags: rd ex\n"
		if got := unchangedMappings(strings.NewReader(smaps), program); !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %x, want %x", tc.name, got, tc.want)
		}
	}
}

// An upgrade can replace the file of a running program.
func TestUnmapProgram_Replaced(t *testing.T) {
	if os.Getenv("LICTOR_TEST_REPLACED") != "" {
		if err := os.Remove(os.Args[0]); err != nil {
			t.Fatal(err)
		}
		TestUnmapProgram(t)
		return
	}
	program, err := os.ReadFile(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	replaced := filepath.Join(t.TempDir(), "a program")
	if err := os.WriteFile(replaced, program, 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(replaced, "-test.run", "^TestUnmapProgram_Replaced$")
	cmd.Env = append(os.Environ(), "LICTOR_TEST_REPLACED=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func BenchmarkUnmapProgram(b *testing.B) {
	for b.Loop() {
		UnmapProgram()
	}
}
