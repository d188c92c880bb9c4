package configdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// text returns that of a file in the directory, "" if there is none.
func (c *cluster) text(name string) string {
	text, _ := os.ReadFile(filepath.Join(c.dir, name))
	return string(text)
}

func TestExport_WritesNothingOfServicesFile(t *testing.T) {
	c := newRunningSystem(t)
	c.run("export", 0, "0 written")

	c.Must("PUT", "/v1/connect/intentions/exact?source=backup&destination=db", `{"Action":"allow"}`, nil)
	c.run("export", 0, "1 written")
	if got := c.text("service-intentions/db.hcl"); !strings.Contains(got, "backup") || strings.Contains(got, "reader") {
		t.Errorf("the exported intentions are\n%s\nwant only the source backup", got)
	}
	c.run("apply -plan", 0)

	c.Must("DELETE", "/v1/connect/intentions/exact?source=backup&destination=db", "", nil)
	c.run("export", 0, "Deleted service-intentions/db.hcl")
	c.run("apply -plan", 0)
}

func TestExport_NeverContradictsServicesFile(t *testing.T) {
	c := newRunningSystem(t)
	c.system("db: { protocol: tcp, port: 5433 }", "feeds: { protocol: grpc }", readerAll, "job: { calls: [db] }")
	c.run("export", 0, "skipped service-defaults feeds, which contradicts services.yaml:4", "skipped proxy-defaults global",
		"service-intentions db lacks something of services.yaml", "0 written")
	c.run("apply -plan", 2)
}

func TestExport_BelowServicesFile(t *testing.T) {
	c := newRunningSystem(t)
	c.dir = filepath.Join(c.dir, "entries")
	c.run("export", 0, "0 written")
}
