//go:build linux && (ci || release)

package firstday

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
)

// page is a page of the manual.
type page struct {
	t    *testing.T
	text string
}

// readPage returns a page as it is typed in this account.
func (a *account) readPage(name string) page {
	text, err := os.ReadFile("../../docs/" + name)
	harness.Must(a.t, err)
	return page{a.t, a.values.Replace(string(text))}
}

// readValues returns what replaces the manual's examples with the account's values, and gives lictor apply its answer.
func (a *account) readValues() *strings.Replacer {
	var outputs map[string]struct{ Value json.RawMessage }
	text := a.run("reading the stack's outputs", "terraform -chdir=shop output -json")
	harness.Must(a.t, json.Unmarshal([]byte(text), &outputs))
	return strings.NewReplacer(
		"git::URL", "git::file://"+a.repository,
		"ref=RELEASE", "ref="+output(a.t, "git -C "+a.repository+" rev-parse HEAD"),
		`"vpc-0a"`, string(outputs["vpc"].Value),
		`["subnet-0a", "subnet-0b", "subnet-0c"]`, string(outputs["subnets"].Value),
		`"sg-0a"`, string(outputs["load_balancer_security_group"].Value),
		"role/admin", "role/Administrator",
		"lictor apply", "lictor apply -yes",
	)
}

var fence = regexp.MustCompile("(?ms)^```[^\n]*\n(.*?)^```")

// block returns the first code block that contains a text.
func (p page) block(text string) string {
	p.t.Helper()
	for _, match := range fence.FindAllStringSubmatch(p.text, -1) {
		if strings.Contains(match[1], text) {
			return match[1]
		}
	}
	p.t.Fatalf("no block of the page contains %q", text)
	return ""
}
