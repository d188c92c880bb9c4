//go:build linux && (ci || release)

package firstday

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// teamResources prints what the team has in its account, in the detail that a takeover would change. The output as text
// sorts the keys of a map, whose order Terraform does not keep.
const teamResources = `
aws ecs describe-clusters --clusters prod --include TAGS --query 'clusters[].[clusterArn,status,tags]'
aws ecs describe-services --cluster prod --services web api --query 'services[].[serviceArn,status,desiredCount,networkConfiguration]'
for family in web api; do
	aws ecs describe-task-definition --task-definition $family --query 'taskDefinition.[taskRoleArn,containerDefinitions]' --output text
done
aws ec2 describe-vpcs
aws ec2 describe-subnets --query 'Subnets[].[SubnetId,VpcId,CidrBlock,Tags]'
`

// allNames prints the names that the account has taken.
const allNames = `
aws ecs list-clusters
aws iam list-roles --query 'Roles[].RoleName'
aws logs describe-log-groups --query 'logGroups[].logGroupName'
aws s3api list-buckets --query 'Buckets[].Name'
aws secretsmanager list-secrets --query 'SecretList[?!DeletedDate].Name'
aws servicediscovery list-namespaces --query 'Namespaces[].Name'
aws ec2 describe-security-groups --query 'SecurityGroups[].[GroupName,IpPermissions]'
`

func TestGuide(t *testing.T) {
	tier.In(t, "release:first-day")
	a := newAccount(t, t.Errorf)
	guide := readPage(t, "start/aws.md")
	before := a.run("reading the account", teamResources+allNames)
	tasks := a.teamTasks()

	a.run("steps 2 to 5", guide.block("git clone"))
	a.expectRefusal("terraform -chdir=deploy/terraform/example init; terraform -chdir=deploy/terraform/example plan",
		"existing_cluster = true")
	subnets := a.run("reading the subnets", "terraform -chdir=../shop output -json subnets")
	a.run("the settings", strings.Replace(guide.block("existing_cluster"), `["subnet-0a", "subnet-0b", "subnet-0c"]`, subnets, 1))
	a.run("the recipient", guide.block("alarm_emails"))
	steps, call, _ := strings.Cut(guide.block("-service demo-web"), "lictor connect -service")
	a.run("steps 6 to 8", steps)
	a.awaitOutput("lictor connect -service"+call, strings.TrimSpace(call[strings.Index(call, "#")+1:]))
	if got := a.run("reading the team's resources", teamResources); !strings.HasPrefix(before, got) || !slices.Equal(a.teamTasks(), tasks) {
		t.Errorf("the example has changed the team's resources to\n%s\nor replaced their tasks %q. They were\n%s", got, tasks, before)
	}

	a.join(guide)
	addName := strings.Replace(guide.block("lictor apply"), "lictor apply", "lictor apply -yes", 1)
	a.run("the team's services join", guide.block("-chdir=../shop"))
	a.run("api gets its name", addName+guide.block("connect explain"))
	a.awaitOutput("lictor connect -service web curl --silent http://127.0.0.1:8080/api", "Hello from api.") // only the mesh has that name
	a.expectUnknownCluster()
	a.run("the demo is removed", guide.block("demo = false"))
	a.awaitOutput("lictor connect consul catalog services | xargs echo services:", "services: api api-sidecar-proxy consul web")

	a.run("the names are deleted", "lictor connect consul config delete -kind proxy-defaults -name global")
	a.leave()
	a.run("destroy", "(cd deploy/terraform/example\n"+readPage(t, "operate/runbooks.md").block("terraform destroy")+")")
	a.run("the team's plan has no changes", "terraform -chdir=../shop plan -detailed-exitcode")
	if after := a.run("reading the account", teamResources+allNames); after != before {
		t.Errorf("after destroy the account has\n%s\nwant\n%s", after, before)
	}
}

// page is a page of the manual.
type page struct {
	t    *testing.T
	text string
}

func readPage(t *testing.T, name string) page {
	text, err := os.ReadFile("../../docs/" + name)
	harness.Must(t, err)
	return page{t, string(text)}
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

func (a *account) teamTasks() (ids []string) {
	for _, name := range []string{"web", "api"} {
		for _, task := range a.AWS.ServiceState(serviceARN("prod", name)).Tasks {
			ids = append(ids, task.ID)
		}
	}
	return ids
}

func (a *account) awaitOutput(script, want string) {
	a.t.Helper()
	harness.Await(a.t, script+" prints "+want, func() error {
		if result := a.try(script); result.Exit != 0 || !strings.Contains(result.Stdout, want) {
			return errors.New(result.String())
		}
		return nil
	})
}

func (a *account) expectRefusal(script, want string) {
	a.t.Helper()
	result := a.try(script)
	if result.Exit != 1 || !strings.Contains(strings.Join(strings.Fields(result.Stderr), " "), want) {
		a.t.Errorf("%s: %v\nwant an error with %q", script, result, want)
	}
}

// join edits the team's stack as the guide says.
func (a *account) join(guide page) {
	a.write("shop/mesh.tf", guide.block("terraform_remote_state"))
	for _, name := range []string{"api", "web"} {
		original, err := os.ReadFile("testdata/shop/" + name + ".tf")
		harness.Must(a.t, err)
		a.write("shop/"+name+".tf", a.patch(string(original), strings.ReplaceAll(guide.block("+  tags"), "api", name)))
	}
}

// patch applies a diff without line numbers, in which each added line follows a line of the original or replaces one.
func (a *account) patch(text, diff string) string {
	previous := ""
	for line := range strings.Lines(diff) {
		added, isAdded := strings.CutPrefix(line, "+")
		switch {
		case !isAdded:
			previous = line
		case !strings.Contains(text, previous[1:]):
			a.t.Fatalf("the team's stack has no line %q", previous[1:])
		case previous[0] == '-':
			text = strings.Replace(text, previous[1:], added, 1)
		default:
			text = strings.Replace(text, previous[1:], previous[1:]+added, 1)
		}
	}
	return text
}

// leave undoes join.
func (a *account) leave() {
	for _, name := range []string{"api.tf", "web.tf"} {
		original, err := os.ReadFile("testdata/shop/" + name)
		harness.Must(a.t, err)
		a.write("shop/"+name, string(original))
	}
	a.run("the team's services leave", "rm ../shop/mesh.tf; terraform -chdir=../shop apply")
}

// expectUnknownCluster starts api in a cluster that the servers do not know, first with Terraform and then without it.
func (a *account) expectUnknownCluster() {
	a.write("shop/batch_override.tf", `module "api_mesh" { cluster = "batch" }`)
	a.expectRefusal("terraform -chdir=../shop plan -refresh=false", "other_clusters")
	harness.Must(a.t, os.Remove(a.path("shop/batch_override.tf")))

	a.run("a service in another cluster", `aws ecs create-cluster --cluster-name batch
		network=$(aws ecs describe-services --cluster prod --services api --query 'services[0].networkConfiguration')
		aws ecs create-service --cluster batch --service-name api --task-definition api --desired-count 1 --network-configuration "$network"`)
	var firstLine string
	harness.Await(a.t, "the sidecar logs a line", func() error {
		for _, task := range a.AWS.ServiceState(serviceARN("batch", "api")).Tasks {
			line, _, complete := strings.Cut(a.VPC.Logs()[task.ID+"-"+harness.SidecarContainer+".log"], "\n")
			if complete {
				firstLine = line
				return nil
			}
		}
		return errors.New("it has none")
	})
	a.t.Log("REPORT: the first line in an unknown cluster:", firstLine)
	if !strings.Contains(firstLine, "controller_clusters") {
		a.t.Errorf("the first line of the log is %q, want the setting controller_clusters", firstLine)
	}
	a.run("removing that cluster", "aws ecs delete-service --force --cluster batch --service api; aws ecs delete-cluster --cluster batch")
}
