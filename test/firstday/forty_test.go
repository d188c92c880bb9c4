//go:build linux && (ci || release)

package firstday

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// The servers have a repository of their own, which is empty at first. Of the 40 services, only web and api have tasks.
func TestGuide_FortyServices(t *testing.T) {
	tier.In(t, "release:first-day-forty")
	a := newAccount(t, t.Errorf)
	guide := a.readPage("start/aws.md")
	steps := a.readPage("ecs/terraform.md")
	a.install(guide)
	a.writePlatform(serversOfShop(guide))
	a.run("the servers start", "cd ../platform\n"+guide.block("terraform init"))

	a.keepRevisions(steps)
	guide.text = strings.ReplaceAll(guide.text, "module.control_plane.mesh", "local.mesh")
	steps.text = strings.ReplaceAll(steps.text, "module.control_plane.mesh", "local.mesh")
	a.write("shop/lictor.tf", steps.block("terraform_remote_state"))
	a.joinWebAndAPI(guide, steps, "local.mesh")
	idle := strings.NewReplacer("desired_count         = 1", "desired_count = 0", "wait_for_steady_state = true", "")
	var names []string
	for i := range 38 {
		name := fmt.Sprint("service", i)
		names = append(names, name)
		a.write("shop/"+name+".json", strings.ReplaceAll(a.original("api.json"), "api", name))
		a.write("shop/"+name+".tf", idle.Replace(strings.ReplaceAll(a.original("api.tf"), "api", name)))
		a.joinLikeAPI(name, "  "+name+": { protocol: http }\n", steps.block("+  tags"))
	}
	a.run("the modules are installed", "cd ../shop; terraform init")
	t.Log("REPORT: the module of 40 services on the disk:", a.run("measuring them", "du -sh .terraform/modules"))

	a.expectInlineLimit(names[:13])
	a.firstCall(guide)
	a.awaitOutput(`echo "inline: $(aws iam list-role-policies --role-name shop-execution --query 'length(PolicyNames)')," \
		"attached: $(aws iam list-attached-role-policies --role-name shop-execution --query 'length(AttachedPolicies)')."`,
		"inline: 0, attached: 1.")
	a.run("the last service starts a task", "aws ecs update-service --cluster prod --service service37 --desired-count 1")
	a.awaitOutput("lictor connect consul catalog services", "service37-sidecar-proxy")
}

// expectInlineLimit shows that the account enforces IAM's limit. The next apply removes the policies that did fit.
func (a *account) expectInlineLimit(names []string) {
	var targets strings.Builder
	for _, name := range names {
		fmt.Fprintf(&targets, " -target 'module.mesh.module.sidecar[%q]'", name)
	}
	entries := a.read("shop/mesh.tf")
	a.write("shop/mesh.tf", strings.ReplaceAll(entries, "iam_roles = {", "iam_roles = { execution = aws_iam_role.execution.arn,"))
	plan := a.run("a plan with inline policies", "terraform plan") // with targets it would skip the checks
	if !strings.Contains(strings.Join(strings.Fields(plan), " "), "remove execution from iam_roles") {
		a.t.Errorf("the plan has no warning of the inline policies: %s", plan[max(0, len(plan)-2000):])
	}
	a.expectRefusal("terraform apply"+targets.String(), "LimitExceeded")
	a.write("shop/mesh.tf", entries)
}
