//go:build ci || release

package build

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// TestTheAgentMayWriteWhereTheManualHasIt looks up where the unit lets it.
func TestTheAgentMayWriteWhereTheManualHasIt(t *testing.T) {
	tier.In(t, "ci:long")
	unit, err := os.ReadFile("package/consul.service")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../docs/access/audit.md")
	if err != nil {
		t.Fatal(err)
	}
	settings := map[string]string{"/var/lib/": "StateDirectory", "/var/log/": "LogsDirectory", "/run/": "RuntimeDirectory"}
	files := regexp.MustCompile(`path += "(/(?:var|run)/.*)"`).FindAllSubmatch(page, -1)
	if files == nil {
		t.Fatal("the page names no file")
	}
	for _, file := range files {
		parent, name := path.Split(path.Dir(string(file[1])))
		if !strings.Contains(string(unit), "\n"+settings[parent]+"="+name+"\n") {
			t.Errorf("the unit does not let the agent write %s", file[1])
		}
	}
}
