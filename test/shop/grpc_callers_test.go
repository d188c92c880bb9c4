//go:build linux && (ci || release)

package shop

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/workload"
)

// languages are the names of the services of grpcCallers.
var languages = []string{"golang", "java", "nodejs", "python"}

// grpcCallers returns a service for each language, which calls payments on one channel. The clients in testdata/grpc get their load in
// the variables TARGET, RATE, RATE_FILE and STREAM.
func grpcCallers(t *testing.T, load workload.Load) []harness.ServiceSpec {
	harness.Need(t, "java", "javac", "node")
	commands := map[string]string{
		// The optimizing compiler would take the task's quarter of a core for minutes.
		"java":   fmt.Sprintf("exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx128m -cp '%s' Client", compileJava(t)),
		"nodejs": fmt.Sprintf("NODE_PATH='%s/node_modules' exec node /srv/grpc/client.js", installed.Tool(t, "grpc-node")),
		"python": fmt.Sprintf("exec '%s/bin/python' /srv/grpc/client.py", installed.Tool(t, "grpc-python")),
	}
	environment := map[string]string{
		"TARGET": fmt.Sprint(load.To, ":", paymentsPort), "STREAM": fmt.Sprint(load.Stream),
		"RATE": fmt.Sprint(load.Rate), "RATE_FILE": workload.RateFile(load.To),
	}

	specs := []harness.ServiceSpec{{Name: "golang", Calls: []workload.Load{load}}}
	for name, command := range commands {
		specs = append(specs, harness.ServiceSpec{
			Name: name, Calls: []workload.Load{{To: load.To}},
			Containers: map[string]string{harness.ClientContainer: command}, Environment: environment,
		})
	}
	return specs
}

// compileJava returns the class path of the client.
func compileJava(t *testing.T) string {
	jars := installed.Tool(t, "grpc-java") + "/*"
	classes := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "javac", "-cp", jars, "-d", classes, "testdata/grpc/Client.java")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, out)
	}
	return classes + ":" + jars
}

// setGRPCRate sets the calls a second of each language.
func setGRPCRate(rate int) action {
	return func(t *testing.T, system *harness.System) {
		for _, language := range languages {
			setRate(language, "payments", rate)(t, system)
		}
	}
}

func callsOf(language string, calls workload.Calls) workload.Calls {
	return calls.Of(workload.Pair{From: language, To: "payments"})
}

// checkShare checks the percentage of each language's calls that match.
func checkShare(t *testing.T, calls workload.Calls, match func(workload.Call) bool, least, most float64) {
	t.Helper()
	for _, language := range languages {
		all := callsOf(language, calls)
		if len(all) == 0 {
			t.Errorf("%s has made no call", language)
			continue
		}
		percent := 100 * float64(len(all.Where(match))) / float64(len(all))
		t.Logf("%s: %.1f %% of %d calls", language, percent, len(all))
		if percent < least || percent > most {
			t.Errorf("the share of %s is %.1f %%, want %v to %v", language, percent, least, most)
		}
	}
}

func servedBy(task *harness.Task) func(workload.Call) bool {
	return func(c workload.Call) bool { return c.Hostname == task.Hostname() }
}
