//go:build linux && (ci || release)

package firstday

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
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
aws iam list-policies --scope Local --query 'Policies[].PolicyName'
aws logs describe-log-groups --query 'logGroups[].logGroupName'
aws s3api list-buckets --query 'Buckets[].Name'
aws secretsmanager list-secrets --query 'SecretList[?!DeletedDate].Name'
aws servicediscovery list-namespaces --query 'Namespaces[].Name'
aws ec2 describe-security-groups --query 'SecurityGroups[].[GroupName,IpPermissions]'
`

// TestGuide starts a new system beside the team's services, and changes it under calls.
func TestGuide(t *testing.T) {
	tier.In(t, "release:first-day")
	a := newAccount(t, t.Errorf)
	guide := a.readPage("start/aws.md")
	before := a.run("reading the account", teamResources+allNames)

	a.install(guide)
	a.write("shop/lictor.tf", guide.block(`module "control_plane"`))
	a.expectNoWarning(a.run("the servers start", "cd ../shop\n"+guide.block("terraform init")))
	a.startSystem(guide)
	a.runJob()
	a.changeSystem(guide)
	a.expectNoFailedCustomer()

	a.deleted = time.Now()
	a.run("the system is deleted", "rm mesh.tf system.tf *.service.tf; terraform init; terraform apply")
	a.deleteServersAndData("rm lictor.tf; terraform apply", "terraform apply")
	a.expectAsBefore(before)
}

// TestGuide_RunningServices adds the sidecar to the team's own services.
func TestGuide_RunningServices(t *testing.T) {
	tier.In(t, "release:first-day-running")
	a := newAccount(t, t.Errorf)
	guide := a.readPage("start/aws.md")
	steps := a.readPage("ecs/terraform.md")
	pipeline := a.readPage("ecs/pipeline.md")
	before := a.run("reading the account", teamResources+allNames)

	a.install(guide)
	a.run("the team's repository", "cd ../shop; git init --quiet; printf '.terraform*\n*.tfstate*\n' >.gitignore; git add --all")
	a.write("shop/lictor.tf", serversOfShop(guide))
	a.expectNoWarning(a.run("the servers start", guide.block("terraform init")))
	a.keepRevisions(steps)
	a.joinWebAndAPI(guide, steps, "module.control_plane.mesh")
	t.Log("REPORT: lines:\n" + a.run("counting the lines", "git add --intent-to-add .; git diff --stat"))
	a.firstCall(guide)
	a.awaitMetrics("web")

	a.joinPipelineService(steps, pipeline)
	a.run("a second plan has no changes", "terraform plan -detailed-exitcode")
	a.expectUnknownCluster()
	a.expectUpgradeByPin(guide)

	a.run("the names are deleted", steps.block("config delete"))
	a.leavePipelineService(pipeline)
	a.run("the team's services leave", "git checkout api.tf web.tf reports.tf; rm mesh.tf; terraform init; terraform apply")
	a.deleteServersAndData("rm lictor.tf; terraform apply", "terraform apply")
	a.expectAsBefore(before)
}

// install builds the programs, and runs the guide's first command.
func (a *account) install(guide page) {
	a.run("the programs", `git clone "$URL" lictor; cd lictor; PATH=$PWD/bin:$PATH; go build -o bin/ ./cmd/lictor ./cmd/consul`)
	a.run("the images", guide.block("lictor publish"))
}

// firstCall deploys web and api with their sidecars.
func (a *account) firstCall(guide page) {
	a.expectNoWarning(a.run("the services join", guide.block("lictor apply")))
	a.awaitOutput(callFromLaptop("web"), "Hello from api.") // only the mesh has that name
	a.awaitOutput("lictor connect lictor explain web api | tr -s ' '", "observations good")
	a.awaitOutput("lictor connect consul config read -kind service-defaults -name web", `"Protocol": "http"`)
	a.awaitOutput("aws ecs describe-task-definition --task-definition api:1 --query taskDefinition.status", `"ACTIVE"`)
	a.expectNoFailedCustomer()
}

// callFromLaptop returns the command with which the admin has a service of the team call api.
func callFromLaptop(service string) string {
	return "lictor connect lictor run -service developers -upstream " + service + ":8080 curl --silent http://127.0.0.1:8080/api"
}

func (a *account) expectNoFailedCustomer() {
	a.t.Helper()
	a.t.Log("REPORT:", a.customers())
	calls := a.calls()
	if failed := calls.Where(workload.Call.Failed); len(failed) > 0 || len(calls) == 0 {
		a.t.Errorf("%s, first %+v", a.customers(), failed[:min(3, len(failed))])
	}
}

var countedCustomers = regexp.MustCompile(`"LoadBalancerRequests": ?[1-9]`)

func (a *account) awaitMetrics(service string) {
	harness.Await(a.t, service+" logs the customers' calls for CloudWatch", func() error {
		for _, text := range a.VPC.Logs() {
			if countedCustomers.MatchString(text) && strings.Contains(text, `"Service":"`+service+`"`) {
				return nil
			}
		}
		return errors.New("no task has")
	})
}

// expectUpgradeByPin plans the step to a release that differs only in its version, and then restores the pin.
func (a *account) expectUpgradeByPin(guide page) {
	a.run("a new release", `(cd ../lictor; sed -i 's/"`+version.Lictor+`"/"9.9.9"/' deploy/terraform/control-plane/images.tf
		git -c user.name=test -c user.email=test@example.com commit --quiet --all --message next; git tag v9.9.9; git push origin v9.9.9)`)
	a.run("the pin changes", `sed -i 's/ref=[0-9a-f]*/ref=v9.9.9/' lictor.tf; terraform init`)
	const definition = "aws_ecs_task_definition."
	plan := a.expectDeletions(definition+"api", definition+"web", "module.control_plane."+definition+"server")
	for _, image := range []string{"/consul:9.9.9", "/consul-ecs:9.9.9"} {
		if !strings.Contains(plan, image) {
			a.t.Errorf("the plan has no image %s", image)
		}
	}
	a.write("shop/lictor.tf", serversOfShop(guide))
}

// deleteServers runs a script that has to fail at the bucket, and returns the bucket's name.
func (a *account) deleteServers(script string) string {
	a.t.Helper()
	// The servers write to the local AWS, but Terraform deletes the bucket in moto.
	bucket := strings.TrimSpace(a.run("reading the bucket's name", "terraform output -raw backup_bucket"))
	a.run("the bucket gets an object", "aws s3api put-object --key cluster.json --bucket "+bucket)

	a.expectRefusal(script, "BucketNotEmpty")
	return bucket
}

// deleteServersAndData follows the script with the runbook's step, and then repeats the command that has failed.
func (a *account) deleteServersAndData(script, command string) {
	a.t.Helper()
	bucket := a.deleteServers(script)
	a.run("the bucket is emptied", "BUCKET="+bucket+"\n"+a.readPage("operate/runbooks.md").block("list-object-versions"))
	a.run("the data is deleted", command)
}

// expectAsBefore checks that nothing of Lictor is left, and that the team has lost nothing.
func (a *account) expectAsBefore(before string) {
	a.t.Helper()
	a.run("the team's plan has no changes", "terraform -chdir=../shop plan -detailed-exitcode")
	if after := a.run("reading the account", teamResources+allNames); after != before {
		a.t.Errorf("the account has\n%s\nwant\n%s", after, before)
	}
	a.expectNoFailedCustomer()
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

// expectUnknownCluster starts api in a cluster that the servers do not know, first with Terraform and then without it.
func (a *account) expectUnknownCluster() {
	a.write("shop/batch_override.tf", `module "mesh" { cluster = "batch" }`)
	a.expectRefusal("terraform plan -refresh=false", "controller_clusters")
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
