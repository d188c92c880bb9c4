//go:build linux && (ci || release)

package firstday

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

func TestDemo(t *testing.T) {
	tier.In(t, "release:first-day-demo")
	a := newAccount(t, t.Errorf)
	demo := a.readPage("start/aws-demo.md")
	before := a.run("reading the account", teamResources+allNames)
	tasks := a.teamTasks()
	servers := a.readPage("start/aws.md").block(`module "control_plane"`)

	a.run("the images", demo.block("git clone"))
	a.expectRefusal("terraform -chdir=deploy/terraform/example init; terraform -chdir=deploy/terraform/example plan",
		"existing_cluster = true")
	a.run("the settings", demo.block("existing_cluster"))
	steps, call, _ := strings.Cut(demo.block("-service developers"), "lictor connect lictor run")
	a.run("the servers and the demo start", steps)
	a.awaitOutput("lictor connect lictor run"+call, strings.TrimSpace(call[strings.Index(call, "#")+1:]))
	if got := a.run("reading the team's resources", teamResources); !strings.HasPrefix(before, got) || !slices.Equal(a.teamTasks(), tasks) {
		t.Errorf("the example has changed the team's resources to\n%s\nor replaced their tasks %q. They were\n%s", got, tasks, before)
	}

	a.run("the demo is removed", demo.block("demo = false"))
	a.awaitOutput(`echo "services: $(lictor connect consul catalog services)."`, "services: consul.")
	a.run("the servers get data", "lictor connect consul kv put owner shop")
	a.writePlatform(servers)
	a.run("the state moves", demo.block("state rm module.cluster"))
	a.run("entering the new stack", "cd ../platform")
	a.expectDeletions("module.services.aws_security_group.outbound", "module.services.aws_vpc_security_group_egress_rule.all")
	a.run("the servers get the guide's settings", "terraform apply")
	a.awaitOutput("lictor connect consul kv get owner", "shop")

	a.write("platform/lictor.tf", `provider "aws" {}`)
	a.deleteServers("terraform apply")
	a.writePlatform(servers)
	a.run("the servers' block is back", "terraform apply")
	a.awaitOutput("lictor connect consul kv get owner", "shop")

	a.deleteServersAndData(a.readPage("operate/runbooks.md").block("terraform destroy"), "terraform destroy")
	a.expectAsBefore(before)
}
