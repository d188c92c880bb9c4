//go:build linux && (ci || release)

package firstday

import "strings"

const awaitReports = "aws ecs wait services-stable --cluster prod --services reports"

// joinPipelineService adds reports, whose pipeline registers a file of its own.
func (a *account) joinPipelineService(steps, guide page) {
	changes := strings.Split(steps.block("+  tags"), "\n\n") // of the role, the task definition and the service
	a.write("shop/reports.tf", a.original("reports.tf")+guide.block(`output "pipeline_settings"`))
	a.joinLikeAPI("reports", guide.block("  reports: {"), changes[0]+"\n"+changes[2])
	a.replace(servicesFile, "calls: [web]", "calls: [web, reports]") // of developers
	a.run("Terraform prepares reports", guide.block("pipeline_settings > lictor.json"))
	a.awaitOutput("aws ecs describe-task-definition --task-definition reports --query taskDefinition.taskDefinitionArn", `/reports:1"`)

	pipeline := strings.Replace(guide.block("-service reports"), "-service reports", "-service reports -load-balancer-port 20080", 1)
	a.run("the pipeline deploys reports", pipeline+awaitReports)
	a.awaitOutput(callFromLaptop("reports"), "Hello from api.")

	a.write("reports-with-own-target.tf", a.read("shop/reports.tf"))
	a.patchService("reports", guide.block(`"consul-ecs-sidecar"`))
	a.run("the load balancer calls the sidecar of reports", "terraform apply")
	a.awaitMetrics("reports")

	// A pipeline that copies the latest revision has to take the new image after an upgrade.
	addSidecar, _, _ := strings.Cut(pipeline, "\n")
	copied := a.run("a copy of the latest revision", `(mkdir ../copy; cp -r mesh ../copy; cd ../copy
		sed -E 's/consul-ecs:[0-9.]+/consul-ecs:9.9.9/' ../shop/lictor.json >lictor.json
		aws ecs describe-task-definition --task-definition reports --query taskDefinition >task.json
		`+addSidecar+"; cat task-mesh.json)")
	if strings.Count(copied, "/consul-ecs:") != 2 || strings.Count(copied, "/consul-ecs:9.9.9") != 2 {
		a.t.Errorf("the copy is %s, want the mesh's two containers with the new image", copied)
	}
}

// leavePipelineService restores the load balancer's target, and runs the pipeline as it was.
func (a *account) leavePipelineService(guide page) {
	a.run("the load balancer calls reports itself", "mv ../reports-with-own-target.tf reports.tf; terraform init; terraform apply")
	_, deployment, _ := strings.Cut(guide.block("-service reports"), "\n")
	a.run("the pipeline deploys reports without the sidecar", strings.ReplaceAll(deployment, "task-mesh.json", "task.json")+awaitReports)
}
