package hostsfile

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const original = "127.0.0.1 localhost\n127.255.0.1\tAPI api.shop # api\r\n2600:f0f0::1 api\n10.0.0.1 apis"

func prepared(t testing.TB) (*File, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(path, []byte(original), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Prepare(path, "task"); err != nil {
		t.Fatal(err)
	}
	f, err := Open(path, "task")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f, path
}

// resolve returns the addresses of a name, as a resolver reads the file.
func resolve(t testing.TB, path, name string) (addrs []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(strings.ToLower(string(text))) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 1 && slices.Contains(words[1:], name) {
			addrs = append(addrs, words[0])
		}
	}
	return addrs
}

func TestFile_PublishAndWithdraw(t *testing.T) {
	f, path := prepared(t)
	expect := func(name string, want ...string) {
		t.Helper()
		if got := resolve(t, path, name); !slices.Equal(got, want) {
			t.Errorf("%s resolves to %v, want %v", name, got, want)
		}
	}
	for range 2 {
		if err := f.Publish("api", "redis"); err != nil {
			t.Fatal(err)
		}
		expect("api", "127.77.0.2")
		expect("redis", "127.77.0.3")
		expect("api.shop", "127.255.0.1")
		expect("apis", "10.0.0.1")
		if err := f.Withdraw("api"); err != nil {
			t.Fatal(err)
		}
		expect("api", "127.255.0.1", "2600:f0f0::1")
	}
	if others, err := f.Others("api"); err != nil || len(others) != 2 || others[0] != netip.MustParseAddr("127.255.0.1") {
		t.Errorf("Others(api) = %v, %v, want both earlier addresses", others, err)
	}
	if text, _ := os.ReadFile(path); !strings.HasPrefix(string(text), original+"\n") {
		t.Errorf("the lines of others have changed:\n%s", text)
	}
}

func reopen(t *testing.T, path string) *File {
	t.Helper()
	f, err := Open(path, "task")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestOpen_AfterCrash(t *testing.T) {
	killed, path := prepared(t)
	if err := errors.Join(killed.Publish("redis", "api", "apis"), killed.Withdraw("apis")); err != nil {
		t.Fatal(err)
	}
	before, _ := os.ReadFile(path)
	reopen(t, path)
	next := reopen(t, path)
	if after, _ := os.ReadFile(path); string(after) != string(before) {
		t.Errorf("Open() has changed the file from\n%s\nto\n%s", before, after)
	}
	if got := slices.Sorted(slices.Values(next.Names())); !slices.Equal(got, []string{"api", "redis"}) {
		t.Errorf("Names() = %q, want api and redis", got)
	}
	for name, want := range map[string]string{"api": "127.77.0.3", "apis": "127.77.0.4", "other": "127.77.0.5"} {
		if addr, err := next.Address(name); err != nil || addr.String() != want {
			t.Errorf("Address(%s) = %v, %v, want %s", name, addr, err, want)
		}
	}
}

// After a restart, a name can return to the lines that the killed process has hidden.
func TestOpen_RestoresHiddenNames(t *testing.T) {
	killed, path := prepared(t)
	if err := killed.Publish("redis", "api"); err != nil {
		t.Fatal(err)
	}
	// The process was killed before it had hidden the last line.
	if err := killed.put(int64(strings.Index(original, "api\n10.")), 'a'); err != nil {
		t.Fatal(err)
	}

	next := reopen(t, path)
	if got := resolve(t, path, "api"); !slices.Equal(got, []string{"127.77.0.3"}) {
		t.Errorf("api resolves to %v, want only its address from before", got)
	}
	if others, err := next.Others("api"); err != nil || len(others) != 2 {
		t.Errorf("Others(api) = %v, %v, want both earlier addresses", others, err)
	}
	if err := next.Withdraw("api"); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile(path); !strings.HasPrefix(string(text), original) {
		t.Errorf("the lines of others are not restored:\n%s", text)
	}
}

func TestOpen_UnsharedOrReadOnly(t *testing.T) {
	_, path := prepared(t)
	if _, err := Open(path, "another"); err == nil || !strings.Contains(err.Error(), "is not shared between") {
		t.Errorf("Open() of another task's file = %v, want that it is not shared", err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o664 {
		t.Errorf("Stat() = %v, %v, want the mode 0664", info, err)
	}
	if err := os.Chmod(path, 0o444); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() != 0 { // root writes it anyway
		if _, err := Open(path, "task"); err == nil || !strings.Contains(err.Error(), "readonlyRootFilesystem") {
			t.Errorf("Open() of a read-only file = %v, want the cause", err)
		}
	}
}

func FuzzPublish(f *testing.F) {
	for _, name := range []string{"api", "a\n1.2.3.4 b", "a b", "a#b", "api\n", "a\tb", "", "localhost", "-pi"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		file, path := prepared(t)
		before, _ := os.ReadFile(path)
		err := file.Publish(name)
		after, _ := os.ReadFile(path)
		added := strings.Fields(hiddenLine.ReplaceAllString(string(after[len(before):]), ""))
		if err != nil && len(added) > 0 || err == nil && !slices.Equal(added, []string{"127.77.0.2", name}) {
			t.Errorf("Publish(%q) = %v, and adds %q", name, err, added)
		}
	})
}

func TestMark_AfterRestart(t *testing.T) {
	_, path := prepared(t)
	if err := Mark(path, "task"); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(path); err != nil || strings.Count(string(text), mark) != 1 {
		t.Errorf("the file is %q, %v, want one mark", text, err)
	}
}
