package importecs

import (
	"regexp"
	"strings"
	"testing"
)

const (
	fromLocalhost   = "**Mesh calls come from 127.0.0.1**"
	fromTaskAddress = "**Calls through the mesh come from the task's own address**"
)

func TestImport_LocalSource(t *testing.T) {
	const api = `"serviceName": "api-service",`
	setting := regexp.MustCompile(`LocalSource = "(.*)"`)
	for _, tc := range []struct{ name, old, new, service, want, local, own string }{
		{name: "Service Connect", service: "api", want: "loopback", local: "api-service, stock"},
		{name: "Cloud Map", service: "cache", want: "instance", local: "api-service, stock"},
		{name: "both", old: api, new: api + `"serviceRegistries": [{"registryArn": "srv-2"}],`, service: "api", want: "instance",
			local: "stock", own: "api-service"},
		{name: "a client of Service Connect with a load balancer", service: "web", local: "api-service, stock"},
		{name: "only a load balancer", old: `"enabled": true`, new: `"enabled": false`, service: "web"},
		{name: "neither", old: `"enabled": true`, new: `"enabled": false`, service: "mailer"},
	} {
		_, files := imported(t, "-from", shopWith(t, strings.NewReplacer(tc.old, tc.new).Replace))
		entry, got := files["mesh/service-defaults/"+tc.service+".hcl"], ""
		if match := setting.FindStringSubmatch(entry); match != nil {
			got = match[1]
		}
		if entry == "" || got != tc.want {
			t.Errorf("%s: the entry is %q, want LocalSource %q", tc.name, entry, tc.want)
		}
		local, own := subjects(files[reportFile], fromLocalhost), subjects(files[reportFile], fromTaskAddress)
		if local != tc.local || own != tc.own {
			t.Errorf("%s: the report has 127.0.0.1 for %q and the task's address for %q, want %q and %q",
				tc.name, local, own, tc.local, tc.own)
		}
	}
}

// 0.7.0 wrote no LocalSource for Service Connect, and a user may have removed it. The report describes the files as they are.
func TestAdd_KeepsLocalSource(t *testing.T) {
	const file = "mesh/service-defaults/stock.hcl"
	for _, tc := range []struct{ line, local, own string }{
		{line: "", local: "api-service", own: "stock"},
		{line: `LocalSource = "instance"`, local: "api-service", own: "stock"},
		{line: `local_source = "loopback"`, local: "api-service, stock"},
	} {
		d := newOutput(t)
		d.run(shop, "-only stock")
		d.edit(file, `LocalSource = "loopback"`, tc.line)
		before := d.files()[file]
		d.run(shop, "-add")

		files := d.files()
		if files[file] != before {
			t.Errorf("with %q, -add changes the entry to\n%s", tc.line, files[file])
		}
		local, own := subjects(files[reportFile], fromLocalhost), subjects(files[reportFile], fromTaskAddress)
		if local != tc.local || own != tc.own {
			t.Errorf("with %q the report has 127.0.0.1 for %q and the task's address for %q, want %q and %q",
				tc.line, local, own, tc.local, tc.own)
		}
	}
}
