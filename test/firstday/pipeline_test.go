//go:build linux && (ci || release)

package firstday

import "strings"

const awaitReports = "aws ecs wait services-stable --cluster prod --services reports"

// joinPipelineService adds reports, whose pipeline registers a file of its own.
func (a *account) joinPipelineService(guide page) {
	a.joinLikeAPI(guide, "reports", a.original("reports.tf")+guide.block(`output "pipeline_settings"`))
	const intentions = "mesh/service-intentions/api.hcl"
	a.write("shop/"+intentions, strings.Replace(guide.block("# "+intentions), "}]", `}, { Name = "reports", Action = "allow" }]`, 1))

	a.run("Terraform prepares reports", guide.block("> lictor.json"))
	a.run("the pipeline deploys reports", guide.block("lictor task-definition")+awaitReports)
	a.awaitOutput("lictor connect -service reports curl --silent http://127.0.0.1:8080/api", "Hello from api.")
}

// leavePipelineService runs the pipeline as it was.
func (a *account) leavePipelineService(guide page) {
	_, deployment, _ := strings.Cut(guide.block("lictor task-definition"), "\n")
	a.run("the pipeline deploys reports without the sidecar", strings.ReplaceAll(deployment, "task-mesh.json", "task.json")+awaitReports)
}
