//go:build linux && (ci || release)

package promise

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// A pipeline that still has the last release skips services.yaml. It must leave all that the file yields.
func TestServicesFile_LastReleaseRemovesNothing(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	s, dir := startServer(t, workingTree), t.TempDir()
	write := func(name, text string) { must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	apply := func(b build, flags string) (string, error) {
		text, err := b.command(t, "lictor apply -http-addr 127.0.0.1:"+s.httpPort+" -owner shop -prune "+flags, dir).CombinedOutput()
		return string(text), err
	}

	write("services.yaml", "owner: shop\nservices:\n  db: { protocol: tcp, port: 5432 }\n  web: { calls: [db] }\n")
	for _, step := range []struct{ name, text, want string }{
		{"other.hcl", `Kind = "service-defaults", Name = "other"`, "Nothing to change."},
		{"metrics.hcl", `Kind = "proxy-defaults", Name = "global", Config = { cloudwatch_metrics = true }`, "nothing was changed"},
	} {
		write(step.name, step.text)
		if text, err := apply(workingTree, "-yes"); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		if text, _ := apply(release, "-yes -force"); !strings.Contains(text, step.want) {
			t.Errorf("with %s the last release prints\n%s\nwant %s", step.name, text, step.want)
		}
		if text, err := apply(workingTree, "-plan"); err != nil {
			t.Errorf("with %s the last release has changed entries: %v\n%s", step.name, err, text)
		}
	}
}
