package acceptance

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The containers of checks are shell scripts in the image consul. They report through their log, which a user can read in any account.
const (
	appContainer     = "app"
	sidecarContainer = "consul-ecs-sidecar"
	portName         = "main"
	volumeName       = "data"
	volumePath       = "/consul" // the image declares it, so it belongs to the image's user
)

// script returns a container that runs shell commands, and then waits for its signal.
func script(name string, commands ...string) object {
	text := "trap 'exit 0' TERM\n" + strings.Join(commands, "\n") + "\nwhile :; do sleep 3600 & wait $!; done"
	return object{"name": name, "essential": true, "entryPoint": []string{"sh", "-c"}, "command": []string{text}}
}

func healthCheck(command string) object {
	return object{"command": []string{"CMD-SHELL", command}, "interval": 5, "timeout": 30, "retries": 10, "startPeriod": 300}
}

// application returns a container whose commands listen at appPort.
func application(commands ...string) object {
	c := script(appContainer, commands...)
	c["portMappings"] = []object{{"name": portName, "containerPort": appPort, "appProtocol": "http"}}
	c["healthCheck"] = healthCheck(fmt.Sprintf("curl -s -o /dev/null http://127.0.0.1:%d/health", appPort))
	return c
}

// serve returns a command that responds with hello(name) in the background.
func serve(name string, flags ...string) string {
	return fmt.Sprintf("lictor demo-service -name %s %s 0.0.0.0:%d &", name, strings.Join(flags, " "), appPort)
}

func server(name string) object { return application(serve(name)) }

// brokenResponse is that of brokenServer, as callLoop logs it.
const brokenResponse = "This revision of broken fails on purpose. 500"

// brokenServer fails every call but those of /health.
func brokenServer(host string) object {
	const broken = "lictor demo-service -name broken -broken -upstream health=127.0.0.1:9091 %s:%d &"
	return application("lictor demo-service 127.0.0.1:9091 &", fmt.Sprintf(broken, host, appPort))
}

// late returns a revision that becomes healthy as late as consul-ecs-drain does with rollback.
func late() definition {
	c := script("late", "sleep 100 & wait $!", "touch /tmp/healthy")
	c["healthCheck"] = healthCheck("test -e /tmp/healthy")
	return plain(server("late"), c)
}

func withVolume(c object, readOnly bool) object {
	c["mountPoints"] = []object{{"sourceVolume": volumeName, "containerPath": volumePath, "readOnly": readOnly}}
	return c
}

// meshServer returns a service that responds with its name in the mesh.
func meshServer(name string, flags ...string) definition {
	return definition{containers: []object{server(name)}, mesh: name, flags: flags}
}

func meshURL(service string) string { return fmt.Sprintf("http://%s.mesh:%d/", service, appPort) }

// meshCaller returns a task that can call each meshURL.
func meshCaller(c object, flags ...string) definition {
	return definition{containers: []object{c}, mesh: callerService, flags: append(flags, "-port=0", fmt.Sprint("-name-port=", appPort))}
}

func (t *trial) startCaller(d definition, options ...option) *service {
	return t.newService("-caller").start(d, options...)
}

// printFact returns a command that logs the output of another one.
func printFact(name, command string) string { return fmt.Sprintf("echo fact %s $(%s)", name, command) }

// wantFact waits for the line of printFact.
func (s *service) wantFact(name, want string) {
	var facts []string
	s.t.awaitWithin(5*time.Minute, s.name+" logs "+name, func() error {
		facts = s.logged("fact " + name)
		return expect(len(facts) > 0, "it has not")
	})
	if facts[0] != want {
		s.t.fatalf("%s in the task is %q, want %q", name, facts[0], want)
	}
}

// logged returns the rest of each line that begins with a text.
func (s *service) logged(prefix string) (values []string) {
	for _, line := range s.t.logLines(s.t.LogGroup, s.name+"/", prefix) {
		if value, ok := strings.CutPrefix(line, prefix); ok {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// callLoop returns a command that calls a URL about three times a second, and logs each response in one line. The deadline is that long
// so that no result depends on the speed of the machine.
func callLoop(url string) string {
	const loop = `while :; do echo call %[1]s $(curl -sS --max-time 50 -w ' %%{http_code}' %[1]s 2>&1); sleep 0.3; done &`
	return fmt.Sprintf(loop, url)
}

// client returns a container with a callLoop for each URL.
func client(urls ...string) object {
	var loops []string
	for _, url := range urls {
		loops = append(loops, callLoop(url))
	}
	return script(appContainer, loops...)
}

// hello returns a response of serve, as callLoop logs it.
func hello(name string) string { return "Hello from " + name + ". 200" }

func succeeded(response string) bool { return strings.HasSuffix(response, " 200") }

func (s *service) responses(url string) []string { return s.logged("call " + url + " ") }

// awaitResponse waits until the caller has got a response, and returns the number of calls before that.
func (s *service) awaitResponse(url, want string) (index int) {
	s.t.awaitWithin(5*time.Minute, fmt.Sprintf("%s responds with %q", url, want), func() error {
		responses := s.responses(url)
		index = slices.Index(responses, want)
		return expect(index >= 0, "the last responses are %q", responses[max(0, len(responses)-3):])
	})
	return index
}

// awaitCalls waits for n calls from an index on, and returns the responses of all calls from there.
func (s *service) awaitCalls(url string, from, n int) (responses []string) {
	s.t.await(fmt.Sprintf("%s has made %d calls", s.name, from+n), func() error {
		responses = s.responses(url)
		return expect(len(responses) >= from+n, "it has made %d", len(responses))
	})
	return responses[from:]
}

// wantNoFailure waits for some more calls, and fails if any has failed from an index on.
func (s *service) wantNoFailure(url string, from int) {
	const more = 20
	responses := s.awaitCalls(url, from, len(s.responses(url))-from+more)
	failures := slices.DeleteFunc(slices.Clone(responses), succeeded)
	if len(failures) > 0 {
		s.t.fatalf("%d of %d calls of %s have failed, the first with %q", len(failures), len(responses), url, failures[0])
	}
	s.t.notef("0 of %d calls failed", len(responses))
}
