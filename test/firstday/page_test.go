//go:build linux && (ci || release)

package firstday

import (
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

// readPage returns a page in which the account's values have replaced the examples, and lictor apply has its answer.
func (a *account) readPage(name string) page {
	text, err := os.ReadFile("../../docs/" + name)
	harness.Must(a.t, err)
	value := func(output string) string {
		return strings.TrimSpace(a.run("reading "+output, "terraform -chdir="+a.path("shop")+" output -json "+output))
	}
	values := strings.NewReplacer(
		"git::URL", "git::file://"+a.repository,
		"ref=RELEASE", "ref="+output(a.t, "git -C "+a.repository+" rev-parse HEAD"),
		`"vpc-0a"`, value("vpc"),
		`["subnet-0a", "subnet-0b", "subnet-0c"]`, value("subnets"),
		`"sg-0a"`, value("load_balancer_security_group"),
		"role/admin", "role/Administrator",
		"lictor apply", "lictor apply -yes",
	)
	return page{a.t, values.Replace(string(text))}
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
