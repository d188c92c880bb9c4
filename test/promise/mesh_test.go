//go:build linux && (ci || release)

package promise

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/workload"
)

// healthyMeshes runs a mesh of each build. They mostly wait, so they run side by side.
func healthyMeshes(t *testing.T) (released, current any) {
	harness.Need(t, "socat", "nft")
	var both sync.WaitGroup
	both.Go(func() { t.Run("released", func(t *testing.T) { released = observeMesh(t, release) }) })
	both.Go(func() { t.Run("current", func(t *testing.T) { current = observeMesh(t, workingTree) }) })
	both.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return released, current
}

func observeMesh(t *testing.T, b build) object {
	s := startMesh(t, b)
	observed := object{"registrations": registrations(t, s, b)}
	shells := map[string]shell{"vpc": shellInVPC(t, s), "viewer": s.Laptop("viewer").Run, "admin": s.Laptop("admin").Run}
	entries := readEntries(t)

	timeout := 2 * time.Minute
	for _, c := range readCommands(t) {
		path := c.place + "/" + c.script
		isChanged := slices.ContainsFunc(entries, func(e entry) bool { return e.covers("mesh/" + path) })
		isExpected := func(exit int) bool { return exit == c.releasedExit }
		if isChanged && b == workingTree {
			isExpected = func(exit int) bool { return exit != c.releasedExit }
		}

		result := shells[c.place].retry(t, c.script, timeout, isExpected)
		observed[path] = fmt.Sprint("exit code ", result.Exit)
		if isExpected(result.Exit) {
			continue
		}
		timeout = 0 // the test fails anyway
		t.Logf("%s: %v", path, result)
		if b == release {
			t.Errorf("%s exits with %d in the release, but commands.txt has %d", path, result.Exit, c.releasedExit)
		}
	}

	// The story comes last, since its failed calls and deleted rules would change the commands' results.
	t.Run("story", func(t *testing.T) { observed["story"] = playStory(t, s) })
	return observed
}

// command is a line of testdata/commands.txt.
type command struct {
	place, script string
	releasedExit  int
}

func readCommands(t *testing.T) (commands []command) {
	for _, line := range codeLines(readFile(t, "testdata/commands.txt")) {
		fields := strings.SplitN(line.(string), " ", 3)
		exit, err := strconv.Atoi(fields[1])
		must(t, err)
		commands = append(commands, command{place: fields[0], releasedExit: exit, script: fields[2]})
	}
	return commands
}

type shell func(script string) harness.Result

// retry returns the first expected result, or the last one. On a busy machine the commands rightly report passing problems, such
// as an election.
func (run shell) retry(t *testing.T, script string, timeout time.Duration, isExpected func(exit int) bool) (result harness.Result) {
	deadline := time.Now().Add(timeout)
	harness.Await(t, script+" has the expected exit code", func() error {
		result = run(script)
		if isExpected(result.Exit) || time.Now().After(deadline) {
			return nil
		}
		return errors.New(result.String())
	})
	return result
}

// startMesh returns a mesh about which the doctor has no warning, after a deployment.
func startMesh(t *testing.T, b build) *harness.System {
	lictor := b.program(t, "lictor")
	s := harness.New(t, harness.Config{
		Commit: string(b), Servers: 3, SecurityGroups: true,
		Files: map[string]string{"/usr/local/bin/lictor": lictor, "/usr/local/bin/consul": lictor},
	})
	closePort := []string{"-listen=loopback", "-outside=closed"}
	loopback := map[string]string{"HOST": "127.0.0.1"}
	s.Start(t,
		harness.ServiceSpec{Name: "api", Port: 8080, Flags: closePort, Environment: loopback},
		harness.ServiceSpec{Name: "front", Port: 9090},
	)
	s.Service("front").Deploy(t, func(spec *harness.ServiceSpec) { spec.Environment["REVISION"] = "2" })
	s.Start(t, harness.ServiceSpec{
		Name: "web", Port: 9090, Flags: closePort, Environment: loopback, Calls: []workload.Load{{To: "api", Rate: 2}},
	})
	s.Service("front").AwaitSteady(t)
	return s
}

// registrations returns what the sidecars have registered, without what identifies their tasks.
func registrations(t *testing.T, s *harness.System, b build) object {
	registered := object{}
	for _, name := range []string{"front", "front-sidecar-proxy", "web", "web-sidecar-proxy"} {
		harness.Await(t, name+" has one instance", func() error {
			var instances []struct{ Service object }
			_, err := s.API.Raw().Query("/v1/health/service/"+name, &instances, nil)
			if err != nil || len(instances) != 1 {
				return errors.Join(err, fmt.Errorf("it has %d", len(instances)))
			}
			if meta, _ := instances[0].Service["Meta"].(object); meta["lictor-version"] == b.version(t) {
				meta["lictor-version"] = "the release"
			}
			registered[name] = instances[0].Service
			return nil
		})
	}
	return without(registered, "ID", "DestinationServiceID", "Address", "CreateIndex", "ModifyIndex",
		"Zone", "availability-zone-id", "task-id", "task-arn", "task-started")
}

func adminToken(t *testing.T, s *harness.System) string {
	var token struct{ SecretID string }
	harness.Await(t, "the admin's token is read", func() error {
		_, err := s.API.Raw().Query("/v1/acl/token/self", &token, nil)
		return err
	})
	return token.SecretID
}

// shellInVPC runs scripts as an admin who reaches the servers directly, as a pipeline may.
// It borrows the network of a task, but hides that task's metadata.
func shellInVPC(t *testing.T, s *harness.System) shell {
	token := adminToken(t, s)
	keys, err := s.VPC.Operator.Credentials.Retrieve(t.Context())
	must(t, err)
	request := &secretsmanager.GetSecretValueInput{SecretId: &s.Plane.Config.Secrets.CACert}
	ca, err := secretsmanager.NewFromConfig(s.VPC.Operator).GetSecretValue(t.Context(), request)
	must(t, err)
	front, err := s.ECS.DescribeServices(t.Context(), &ecs.DescribeServicesInput{
		Cluster: new(controlplane.Cluster), Services: []string{"front"},
	})
	must(t, err)

	task := s.Service("web").Tasks()[0]
	dir := t.TempDir()
	task.Shell(t, harness.AppContainer, fmt.Sprintf("mkdir -p '%s'; echo '%s' >'%[1]s/ca.pem'", dir, *ca.SecretString))
	preamble := fmt.Sprintf(`cd '%s'; set +e; unset ECS_CONTAINER_METADATA_URI ECS_CONTAINER_METADATA_URI_V4
		export CONSUL_HTTP_ADDR=https://%s:8501 CONSUL_CACERT=ca.pem CONSUL_HTTP_TOKEN=%s AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s
		DEPLOYMENT=%s`,
		dir, s.Plane.Config.DNSName, token, keys.AccessKeyID, keys.SecretAccessKey, *front.Services[0].Deployments[0].Id)

	return func(script string) (result harness.Result) {
		const marker = "exit code of the script:"
		printed := task.Shell(t, harness.AppContainer, preamble+"\n"+script+"\necho "+marker+" $?")
		stdout, code, _ := strings.Cut(printed, marker)
		result.Stdout = stdout
		_, err := fmt.Sscan(code, &result.Exit)
		must(t, err)
		return result
	}
}
