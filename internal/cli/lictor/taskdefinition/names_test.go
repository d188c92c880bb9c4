package taskdefinition

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func decorateWithNames(in, flags string) (out, complaint string, code int) {
	args := append([]string{"-config", filepath.Join(definitions, "web.hcl"), "-kind=sidecar"}, strings.Fields(flags)...)
	return decorateCommand(in, append(args, "-")...)
}

func TestNames_Definition(t *testing.T) {
	const flags = "-name-port 9090 -name-port 80 -name-port 9090 -listen port:9091 -health-sync none"
	const check = `"healthCheck": {"command": ["CMD", "/web", "-check"], "interval": 10},`
	in := strings.Replace(read(t, filepath.Join(definitions, "web.json")), check, "", 1)
	out, complaint, code := decorateWithNames(in, flags)
	if code != 0 {
		t.Fatal(complaint)
	}
	for _, want := range []string{
		`"value": "80,9090"`, `"value": "port:9091"`, `"user": "0"`, `"-application"`,
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the definition lacks %s:\n%s", want, out)
		}
	}
	if again, complaint, _ := decorateWithNames(out, flags); again != out || strings.Contains(out, "capabilities") {
		t.Errorf("a second run differs, or capabilities are needed: %s\n%s", complaint, again)
	}
}

func TestNames_Invalid(t *testing.T) {
	in := read(t, filepath.Join(definitions, "web.json"))
	for flags, want := range map[string]string{
		"-name-port 0":                                   "0 is not a port",
		"-name-port http":                                "name_ports[0]",
		"-name-port 20000":                               "belongs to the proxy's public listener",
		"-name-port 19000":                               "belongs to the sidecar",
		"-name-port 1234":                                "belongs to upstream stock",
		"-name-port 9090 -port 9000":                     `container "web" listens on port 9090`,
		"-name-port 80 -kind client":                     "require -kind sidecar",
		"-name-port 80 -transparent -launch-type EC2":    "cannot be combined with -transparent",
		"-name-port 80 -listen port:80":                  "port 80 belongs to name_ports",
		"-name-port 9090 -listen port:9090":              "belongs to the application",
		"-name-port 9090 -listen port:70000":             "is not a valid mode: use loopback, trace or port:N",
		"-name-port 9090 -listen loopback -outside shut": `neither "open" nor "closed"`,
		"-named-port grpc":                               "not name:port",
		"-named-port a.b:80":                             "not a valid port name",
		"-named-port a:80 -named-port A:81":              "given twice",
		"-named-port a:80 -port 9090":                    "not among ports",
		"-named-port a:80 -named-port b:19000":           "belongs to the sidecar",
		"-upstream api:9191/":                            "not a valid port name",
		"-outside closed":                                "requires an application that listens on 127.0.0.1",
		"-name-port 9090 -listen 0.0.0.0":                "is not a valid mode",
		"-name-port 9090 -listen ::":                     "is not a valid mode",
		"-listen loopback -port 0":                       "the service has no port",

		"-named-port a:80 -named-port b:81 -name-port 81 -listen port:82": "both need port 81",
	} {
		if _, complaint, code := decorateWithNames(in, flags); code != 1 || !strings.Contains(complaint, want) {
			t.Errorf("%s: exit code %d and %q, want %q", flags, code, complaint, want)
		}
	}
}

// The port can come from a flag, from the file that all services share, or from a definition that 0.7.0 wrote.
func TestNames_OwnPort(t *testing.T) {
	shared := filepath.Join(t.TempDir(), "lictor.hcl")
	if err := os.WriteFile(shared, []byte("name_ports = [6379, 8080]"), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(in, flags string) (string, string, int) {
		return decorateCommand(in, strings.Fields(sidecarArgs+flags+" -")...)
	}
	plain := task(onFargate, web(`"command":["/web"]`))
	stored, _, _ := run(plain, "-name-port=6379")
	stored = strings.Replace(stored, `"value": "6379"`, `"value": "6379,8080"`, 1)

	for _, tc := range []struct{ name, in, flags string }{
		{name: "a flag", in: plain, flags: "-name-port=6379 -name-port=8080"},
		{name: "a further port", in: plain, flags: "-named-port=a:81 -named-port=b:8080 -name-port=8080"},
		{name: "a load balancer's port", in: plain, flags: "-name-port=8080 -load-balancer-port=20080"},
		{name: "the shared file", in: plain, flags: "-config=" + shared},
		{name: "a stored definition", in: stored},
	} {
		_, stderr, code := run(tc.in, tc.flags)
		for _, want := range []string{"port 8080", "-listen loopback", "-name-port none", "-upstream"} {
			if code != 1 || !strings.Contains(stderr, want) {
				t.Errorf("SAFETY: %s: exit code %d and %q, want 1 and %q", tc.name, code, stderr, want)
			}
		}
	}

	for wayOut, want := range map[string]string{
		"-listen loopback": "6379,8080", "-listen port:18080": "6379,8080", "-listen trace": "6379,8080",
		"-name-port 6379": "6379", "-name-port none": "", "-name-port none -upstream api:9191": "",
	} {
		for in, flags := range map[string]string{plain: "-config=" + shared, stored: ""} {
			out, stderr, code := run(in, flags+" "+wayOut)
			_, ports, _ := strings.Cut(strings.Join(strings.Fields(out), ""), `"CONSUL_ECS_NAME_PORTS","value":"`)
			if ports, _, _ = strings.Cut(ports, `"`); code != 0 || ports != want {
				t.Errorf("%s %s: exit code %d and the name ports %q, want 0 and %q: %s", flags, wayOut, code, ports, want, stderr)
			}
		}
	}

	if _, err := WithoutMesh([]byte(stored)); err != nil {
		t.Errorf("WithoutMesh() of a stored definition = %v, want no error", err)
	}
}

func TestNames_TraceAndPorts(t *testing.T) {
	in := read(t, filepath.Join(definitions, "web.json"))
	for _, delay := range []string{"", " -shutdown-delay 5s"} {
		flags := "-named-port http:9090 -named-port grpc:9091 -name-port 9090 -name-port 9091 -listen trace -upstream api:9191/grpc" + delay
		out, complaint, _ := decorateWithNames(in, flags)
		for _, want := range []string{`"-loopback-ports=9091,9090"`, `grpc:9091`, `api:9191/grpc`} {
			if !strings.Contains(out, want) {
				t.Errorf("the definition lacks %s: %s\n%s", want, complaint, out)
			}
		}
		if again, complaint, _ := decorateWithNames(out, flags); again != out {
			t.Errorf("a second run differs: %s\n%s", complaint, again)
		}
	}
	in = strings.Replace(in, `"command": ["/web", "-listen=127.0.0.1:9090", "a<b>&c"],`, "", 1)
	if _, complaint, _ := decorateWithNames(in, "-name-port 9090 -listen trace"); !strings.Contains(complaint, "neither entryPoint nor") {
		t.Errorf("trace without a command: %q, want the cause", complaint)
	}
}

func TestNames_Notes(t *testing.T) {
	const (
		web       = `{"name": "web", "image": "web", "command": ["/web"], "portMappings": [{"containerPort": 4222}]%s}`
		collector = `}, {"name": "otel", "image": "otel", "portMappings": [{"containerPort": 4317}]`
		twoPorts  = "-named-port a:4222 -named-port b:6222 "
	)
	for _, tc := range []struct{ fields, flags, want, none string }{
		{"", twoPorts + "-name-port 4222 -name-port 6222 -listen loopback", "listen on 127.0.0.1:4222 and 127.0.0.1:6222:", "hardened"},
		{"", twoPorts + "-name-port 4222 -listen loopback", "listen on 127.0.0.1:4222:", "6222"},
		{"", twoPorts + "-listen loopback -outside closed", "127.0.0.1:4222 and 127.0.0.1:6222", "one instance"},
		{collector, "-app web -name-port 4317 -listen loopback", `container "otel" to listen on 127.0.0.1:4317`, "and 127.0.0.1"},
		{"", "-name-port 4222 -listen loopback", "one instance at a time", "/etc/hosts"},
		{"", "-name-port 4222 -listen port:4223", "one instance at a time", "127.0.0.1"},
		{`, "user": "1000"`, "-name-port 8080", "no longer hardened", "one instance"},
		{`, "readonlyRootFilesystem": true`, "-name-port 8080", "-upstream", "one instance"},
		{`, "user": "0:1000"`, "-name-port 8080", "", "hardened"},
		{`, "user": "1000", "readonlyRootFilesystem": true`, "-upstream api:9191", "", "hardened"},
		{"", "-port 0 -name-port 8080", "share /etc/hosts", "hardened"},
		{"", "-port 0", "", "/etc/hosts"},
		{"", "-upstream stock:9191:tcp", `the datacenter "tcp"`, "hardened"},
	} {
		in := `{"family": "web", "cpu": "256", "memory": "512", "taskRoleArn": "arn:aws:iam::123456789012:role/web",
			"containerDefinitions": [` + fmt.Sprintf(web, tc.fields) + `]}`
		flags := "-kind sidecar -service web -server-addr https://servers:8501 -consul-ecs-image consul-ecs " + tc.flags + " -"
		_, notes, code := decorateCommand(in, strings.Fields(flags)...)
		if code != 0 || !strings.Contains(notes, tc.want) || strings.Contains(notes, tc.none) {
			t.Errorf("%s %s: exit code %d and\n%swant %q, and not %q", tc.fields, tc.flags, code, notes, tc.want, tc.none)
		}
	}
}
