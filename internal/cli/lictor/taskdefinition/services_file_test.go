package taskdefinition

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// tempFile returns the path of a new file.
func tempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// servicesFile returns the path of a file in which the service web has an entry.
func servicesFile(t *testing.T, entry string) string {
	const others = "owner: shop\nservices:\n  db: { protocol: tcp, port: 5432 }\n  api: { protocol: grpc }\n"
	return tempFile(t, "services.yaml", others+"  web: "+entry)
}

func TestServicesFile_EqualsFlags(t *testing.T) {
	const base = sidecarArgs + "-service=web "
	path := servicesFile(t, "{ protocol: http, calls: [db, api] }")
	file, changed := "-services-file="+path+" ", "-services-file="+servicesFile(t, "{ protocol: tcp, port: 81 }")
	config := func(more string) string {
		return "-config=" + tempFile(t, "lictor.hcl", fmt.Sprintf("services_file = %q\n%s", path, more))
	}
	plain := task(onFargate, web(awslogs))
	nine := web(awslogs)
	for i := range 8 {
		nine += fmt.Sprintf(`, {"name": "c%d", "image": "c"}`, i)
	}
	const all = "-name-port=80 -name-port=5432 "
	earlier := generate(t, plain, base+file).text

	for _, tc := range []struct{ name, in, args, want, note string }{
		{name: "the flag", in: plain, args: file, want: all + "-rollback"},
		{name: "the key of -config", in: plain, args: config(""), want: all + "-rollback"},
		{name: "flags override it", in: plain, args: file + "-name-port=80 -rollback=false", want: "-name-port=80", note: "lacks [5432]"},
		{name: "none overrides it", in: plain, args: file + "-name-port=none", want: "-rollback", note: "lacks [80, 5432]"},
		{name: "rollback of -config overrides it", in: plain, args: config("rollback = false"), want: all},
		{name: "an empty mesh-wide list", in: plain, args: config("name_ports = []"), want: all + "-rollback"},
		{name: "ports in -config", in: plain, args: config("name_ports = [80]"), want: "-name-port=80 -rollback", note: "[5432]"},
		{name: "a named port that the task lacks", in: plain, want: "", note: "has the port admin",
			args: "-services-file=" + servicesFile(t, "{ protocol: tcp, port: 81, ports: { admin: { protocol: http } } }")},
		{name: "no room for rollback", in: task(onFargate, nine), args: file, want: all},
		{name: "its own output", in: earlier, args: file, want: all + "-rollback"},
		{name: "its own output without the file", in: earlier, want: all + "-rollback"},
		{name: "its own output without drain", in: earlier, args: file + "-drain=false", want: all + "-drain=false", note: "turned off"},
		{name: "its own output after a change", in: earlier, args: changed, note: "removed the name ports [80, 5432]"},
		{name: "an output from before the file", in: generate(t, plain, base+"-name-port=81").text, args: file, want: all + "-rollback"},
	} {
		got, stderr, code := decorateCommand(tc.in, strings.Fields(base+tc.args+" -")...)
		if code != 0 || !strings.Contains(stderr, tc.note) {
			t.Errorf("%s: exit code %d with %q, want 0 with %q", tc.name, code, stderr, tc.note)
		}
		if want, _, _ := decorateCommand(tc.in, strings.Fields(base+"-reset "+tc.want+" -")...); got != want {
			t.Errorf("%s: the result is %s\nwant that of %q: %s", tc.name, got, tc.want, want)
		}
	}
}

func TestServicesFile_Refused(t *testing.T) {
	valid := servicesFile(t, "{}")
	for args, want := range map[string]string{
		valid + " -service=wbe": `services.yaml has no service "wbe"`,
		valid + ".missing":      "services.yaml.missing",
		valid + " -kind=client -retry-join=s -consul-image=c": "services_file: requires -kind sidecar",
		servicesFile(t, "{ calls: [cache] }"):                 `services.yaml:5: web calls "cache"`,
	} {
		_, stderr, code := decorateCommand(task(onFargate, web(awslogs)), strings.Fields(sidecarArgs+"-service=web -services-file="+args+" -")...)
		if code != 1 || !strings.Contains(stderr, want) {
			t.Errorf("-services-file %s: exit code %d with %q, want 1 with %q", args, code, stderr, want)
		}
	}
}
