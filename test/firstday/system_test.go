//go:build linux && (ci || release)

package firstday

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/workload"
)

// openDatabase begins the command of an application that exits if it cannot reach its database.
const openDatabase = "curl --fail --silent --show-error --max-time 30 http://db:5432/ || exit 1; "

// container returns a container of the image app. With a port it is healthy once it listens there.
func container(name, command string, port int) object {
	c := object{
		"name": name, "image": "app", "essential": true, "command": []string{"sh", "-c", command},
		"logConfiguration": object{"logDriver": "awslogs", "options": object{
			"awslogs-group": "shop", "awslogs-region": "us-west-2", "awslogs-stream-prefix": "shop",
		}},
	}
	if port != 0 {
		c["portMappings"] = []object{{"containerPort": port}}
		c["environment"] = []object{{"name": "PORT", "value": fmt.Sprint(port)}, {"name": "CLOSE_TIME", "value": "3s"}}
		connect := []string{"CMD", "bash", "-c", fmt.Sprint(": </dev/tcp/127.0.0.1/", port)}
		c["healthCheck"] = object{"command": connect, "interval": 5, "timeout": 60, "retries": 10, "startPeriod": 300}
	}
	return c
}

// client returns a container that calls addresses all the time, and records each call. It speaks gRPC at port 9090.
func (a *account) client(addrs ...string) object {
	var loads []workload.Load
	for _, addr := range addrs {
		load := workload.Load{To: addr, Addr: addr, Protocol: "http", Rate: 2, Timeout: time.Minute}
		if strings.HasSuffix(addr, ":9090") {
			load.Protocol = "grpc"
		}
		loads = append(loads, load)
	}
	text, err := json.Marshal(loads)
	harness.Must(a.t, err)
	return container(harness.ClientContainer, "exec app call '"+string(text)+"'", 0)
}

func (a *account) writeContainers(service string, containers ...object) {
	text, err := json.Marshal(containers)
	harness.Must(a.t, err)
	a.write("shop/"+service+".json", string(text))
}

// writeReader writes the code of reader, which calls its database and some addresses.
func (a *account) writeReader(addrs ...string) {
	a.writeContainers("reader", container("app", openDatabase+"exec app http", 8080), a.client(append(addrs, "db:5432")...))
}

var onlyOfReader = regexp.MustCompile(`(?s)  (depends_on|health_check_grace_period_seconds) [^\n]*\n|  load_balancer \{.*?\n  \}\n`)

// writeResources gives a service without a load balancer a copy of the guide's resources for reader.
func (a *account) writeResources(guide page, name string) {
	text := onlyOfReader.ReplaceAllString(guide.block(`resource "aws_ecs_service"`), "")
	a.write("shop/"+name+".service.tf", strings.NewReplacer("reader", name, "desired_count         = 2", "desired_count = 1").Replace(text))
}

// startSystem takes the guide from the services file to the first call.
func (a *account) startSystem(guide page) {
	own, err := os.ReadFile("testdata/system/system.tf")
	harness.Must(a.t, err)
	a.write("shop/system.tf", string(own))
	a.write(servicesFile, guide.block("# mesh/services.yaml"))
	a.write("shop/mesh.tf", guide.block(`module "mesh"`))

	a.write("shop/reader.service.tf", guide.block(`resource "aws_ecs_service"`))
	a.writeReader()
	a.writeResources(guide, "db")
	a.writeContainers("db", container("app", "exec app http", 5432))
	job, _, _ := strings.Cut(guide.block(`resource "aws_ecs_service"`), `resource "aws_ecs_service"`)
	a.write("shop/refresh.service.tf", strings.ReplaceAll(job, "reader", "refresh"))
	a.writeContainers("refresh", container("app", openDatabase+"echo refreshed", 0))

	a.expectNoWarning(a.run("the system starts", guide.block("lictor apply")))
	for name, want := range map[string]int{"db": 1, "reader": 2} {
		if state := a.AWS.ServiceState(serviceARN("prod", name)); !state.Steady || len(state.Tasks) != want {
			a.t.Fatalf("%s has %d tasks, and is steady: %t; want %d", name, len(state.Tasks), state.Steady, want)
		}
	}
	addr := net.JoinHostPort(a.gateway.balancerHost("public"), "82")
	a.StartCaller(a.t, "customers", workload.Load{To: "reader", Addr: addr, Protocol: "http", Rate: 6, Timeout: time.Minute})
	a.awaitCalls("reader", "db:5432")
	a.awaitOutput(guide.block("lictor explain"), "arrives")
	a.expectEmptyPlans()
}

func (a *account) runJob() {
	start := strings.Replace(a.readPage("ecs/ecs.md").block("run-task"), "nightly-report", "refresh", 1)
	arn := a.run("the job starts", strings.TrimSpace(start)+" --query 'tasks[0].taskArn' --output text")
	harness.Await(a.t, "the job reaches its database", func() error {
		if log := a.VPC.Logs()[path.Base(strings.TrimSpace(arn))+"-app.log"]; !strings.Contains(log, "refreshed") {
			return fmt.Errorf("it logs %q", log)
		}
		return nil
	})
}

// changeSystem takes the steps of day two: mail comes and goes, and search, which has two ports, is renamed to finder.
func (a *account) changeSystem(guide page) {
	steps := a.readPage("ecs/day-two.md")
	names := a.readPage("ecs/names.md")
	apply := func(what string) {
		a.t.Helper()
		a.expectNoWarning(a.run(what, steps.block("lictor apply")))
		a.expectEmptyPlans()
	}
	twoPorts := strings.Replace(steps.block(`file("mail.json")`), " } }", " }\n"+names.block(`"http:8080"`)+"}", 1)
	addTwoPorts := func(name string) {
		a.addService(strings.Replace(names.block("  search: {"), "search", name, 1), strings.ReplaceAll(twoPorts, "mail", name))
		a.writeResources(guide, name)
		a.writeContainers(name, container("app", "exec app http", 8080), container("grpc", "exec app grpc", 9090))
	}

	a.addService(steps.block("  mail: {"), steps.block(`file("mail.json")`))
	a.writeResources(guide, "mail")
	a.writeContainers("mail", container("app", openDatabase+"exec app http", 8080), a.client("db:5432"))
	addTwoPorts("search")
	apply("two services are added")
	a.awaitCalls("mail", "db:5432")

	a.write(servicesFile, a.patch(a.read(servicesFile), steps.block("+  reader:")))
	a.replace(servicesFile, "mail]", "mail, search]")
	a.writeReader("mail:80", "search:80", "search:9090")
	apply("their calls are added")
	a.awaitCalls("reader", "mail:80", "search:80", "search:9090")

	addTwoPorts("finder")
	a.replace(servicesFile, "search]", "search, finder]")
	apply("finder runs beside search")
	a.writeReader("finder:80", "finder:9090")
	apply("reader calls finder, and neither search nor mail")
	a.awaitCalls("reader", "finder:80", "finder:9090")

	a.replace("shop/mesh.tf", strings.ReplaceAll(twoPorts, "mail", "search"), "")
	a.replace("shop/mesh.tf", steps.block(`file("mail.json")`), "")
	a.run("their resources are deleted", "rm mail.service.tf search.service.tf")
	apply("mail and search stop")

	a.replace(servicesFile, steps.block("  mail: {"), "")
	a.replace(servicesFile, names.block("  search: {"), "")
	a.replace(servicesFile, "mail, search, ", "")
	a.awaitPlan()
	apply("their lines are deleted")
	a.awaitCalls("reader", "db:5432", "finder:80", "finder:9090")
	if left := a.run("reading the intentions", "lictor connect consul intention list"); removed.MatchString(left) {
		a.t.Errorf("mail and search are removed, and the servers still have\n%s", left)
	}
}

var removed = regexp.MustCompile(`mail|search`)

// awaitPlan waits until the removed calls are so old that the plan does not stop for them.
func (a *account) awaitPlan() {
	const plan = "lictor connect lictor apply -plan -prune mesh"
	deadline := time.After(10 * time.Minute)
	for retry := time.Tick(15 * time.Second); ; {
		result := a.try(plan)
		if !strings.Contains(result.Stdout, "try again at") {
			return
		}
		select {
		case <-retry:
		case <-deadline:
			a.t.Fatalf("the plan still stops: %v", result)
		}
	}
}

func (a *account) expectEmptyPlans() {
	a.t.Helper()
	a.run("a second plan of each tool is empty", "lictor connect lictor apply -plan -prune mesh; terraform plan -detailed-exitcode")
}

// awaitCalls waits until a service has made a new call to each address, through the mesh.
func (a *account) awaitCalls(from string, addrs ...string) {
	a.t.Helper()
	since := time.Now()
	for _, addr := range addrs {
		harness.Await(a.t, from+" calls "+addr, func() error {
			calls := a.Calls().Of(workload.Pair{From: from, To: addr}).Between(since, time.Now())
			if len(calls) == 0 {
				return errors.New("it makes no call")
			}
			if last := calls[len(calls)-1]; last.Failed() || !last.InMesh() {
				return fmt.Errorf("the last call is %+v", last)
			}
			return nil
		})
	}
}
