package rules

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
)

// stopCause is the reason for the end of a task, from the ECS API.
type stopCause struct {
	Result
	exited bool // a container exited for a reason in its log
}

// secretARN matches the ARN of a secret or parameter in a text of ECS.
var secretARN = regexp.MustCompile(`arn:[a-z-]+:(secretsmanager|ssm):[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9/_+=.@:-]*[A-Za-z0-9/_+=.@-]`)

// lastStop returns why no task of a deployment runs.
func lastStop(r report, f *facts.Facts, d *facts.Deployment) stopCause {
	return stopCauseOf(r, d, fmt.Sprintf("no task of %s runs in ECS cluster %s: the last one stopped %s",
		d.Definition.Family, d.Cluster, At(d.Task.Stopped(), f.Now)))
}

// stopCauseOf returns the reason for the end of a deployment's task, after the text stop.
func stopCauseOf(r report, d *facts.Deployment, stop string) stopCause {
	text := d.StopText()
	named := cmp.Or(secretARN.FindString(text), onlySecret(d))
	v := stopValues(d, text, named)
	v["stop"] = stop

	if code := d.StopReason(); code != "" {
		if code == finding.StartSecretMissing && isFromSetup(d, named) {
			code = finding.StartMeshSecretMissing
		}
		result := r.result(r.finding(code, v))
		result.Detail = truncate(text)
		return stopCause{Result: result}
	}
	for _, c := range d.Task.Containers {
		if hasFailed(c) && c.Name != facts.ReadyContainer { // it fails if the task stops before the proxy is ready
			v["code"] = *c.ExitCode
			return stopCause{Result: withLog(r, d, finding.ContainerExited, c.Name, v), exited: true}
		}
	}
	other := r.finding(finding.StoppedForOtherReason, v)
	return stopCause{Result: r.result(other), exited: d.Task.StopCode == "EssentialContainerExited"}
}

func hasFailed(c awsapi.Container) bool { return c.ExitCode != nil && *c.ExitCode != 0 }

// withLog returns the result for a finding about a deployment's task whose command prints the log of a container.
func withLog(r report, d *facts.Deployment, code finding.Code, container string, v values) Result {
	logs := d.Container(container).Log
	group := logs.Options["awslogs-group"]
	maps.Copy(v, values{
		"id": catalog.ShortID(d.Task.ID()), "service": d.Service(), "container": container,
		"group": group, "stream": logs.Options["awslogs-stream-prefix"] + "/" + container + "/" + d.Task.ID(),
	})
	found := r.result(r.finding(code, v))
	if group != "" {
		return found
	}

	advice := "read the log of container " + container
	if remedy := found.Finding.Remedy; remedy != "" {
		advice = remedy + ". For details, " + advice
	}
	if logs.Driver == "" {
		advice += ", which ECS keeps only if the container has a logConfiguration"
	}
	found.Remedy = advice
	return found
}

// stopValues returns the values for the findings about a stopped task, from the text of ECS and the definition.
func stopValues(d *facts.Deployment, text, secret string) values {
	var image, group string
	for _, c := range d.Task.Containers {
		if strings.Contains(c.Reason, facts.NoImage) {
			image = d.Container(c.Name).Image
		}
	}
	for _, c := range d.Definition.ContainerDefinitions {
		group = cmp.Or(group, c.Log.Options["awslogs-group"])
	}
	_, secretName, _ := strings.Cut(secret, ":secret:")
	const longest = 128                                   // of a policy's name
	policyName := "consul-secrets-" + d.Definition.Family // other tasks may have the same execution role
	return values{
		"reason":      cmp.Or(truncate(strings.TrimSpace(text)), "ECS gives no reason"),
		"image":       cmp.Or(image, "of a container"),
		"group":       cmp.Or(group, "in the task definition"),
		"role":        cmp.Or(taskmeta.ResourceName(d.Definition.ExecutionRoleARN), "(not set in the task definition)"),
		"action":      clusterdiag.DeniedAction(text),
		"secret":      cmp.Or(secret, "that ECS reads"),
		"secret_name": cmp.Or(secretName, "NAME"),
		"policy_name": policyName[:min(len(policyName), longest)],
		"policy":      secretsPolicy(d, secret),
		"run_task":    shellquote.Command("aws", "ecs", "run-task", "--cluster", d.Cluster, "--task-definition", d.Name()),
	}
}

// onlySecret returns the secret of the task, "" if there are none or several.
func onlySecret(d *facts.Deployment) string {
	if all := inspect.Unique(slices.Collect(maps.Values(d.Secrets()))); len(all) == 1 {
		return all[0]
	}
	return ""
}

// secretsPolicy returns the policy that permits reading the secrets of the task, and the secret in the error of ECS. ECS names only
// the first unreadable secret, so the policy has all of them.
func secretsPolicy(d *facts.Deployment, named string) string {
	names := []string{named}
	for _, c := range d.Definition.ContainerDefinitions {
		for _, s := range c.Secrets {
			names = append(names, s.ValueFrom)
		}
	}
	resources := map[string][]string{}
	for _, name := range inspect.Unique(names) {
		if name == "" {
			continue
		}
		use := d.SecretUse(name)
		resources[use.Action] = append(resources[use.Action], use.Resource)
		if use.Action == facts.ReadSecret { // ARNs without the six random characters are valid, too
			resources[use.Action] = append(resources[use.Action], use.Resource+"-??????")
		}
	}
	var statements []string
	for _, action := range slices.Sorted(maps.Keys(resources)) {
		arns := strings.Join(inspect.Unique(resources[action]), `","`)
		statements = append(statements, `{"Effect":"Allow","Action":"`+action+`","Resource":["`+arns+`"]}`)
	}
	return policyDocument(statements...)
}

// isFromSetup reports whether lictor setup creates the secret.
func isFromSetup(d *facts.Deployment, arn string) bool {
	for name, from := range d.Secrets() {
		if from == arn && slices.Contains([]string{inspect.GossipVariable, inspect.AgentCA, inspect.HTTPSCA, inspect.GRPCCA}, name) {
			return true
		}
	}
	return false
}

// truncate shortens an error text of AWS.
func truncate(text string) string {
	const most = 300
	if len(text) > most {
		return text[:most] + "…"
	}
	return text
}
