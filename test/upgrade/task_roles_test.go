//go:build ci || release

package upgrade

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// A controller trusts roles by tags and by list. Tasks of the last release log in with them, and the controller cleans up after the
// one that stops, though no task has tags.
func TestTaskRoles_WithRelease(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	const roles = "arn:aws:iam::" + awslocal.DemoAccount + ":role/"
	tagged, listed := awslocal.DemoServiceRole("tagged", "web"), awslocal.DemoServiceRole("listed", "other")
	tagged.Path, tagged.Tags[taskrole.TagCluster], tagged.Permissions[0].Resource = "/", "prod", []string{roles + "tagged"}
	listed.Path, listed.Permissions = "/team/", nil
	released := releasedProgram(t, "consul-ecs", programs.LastRelease)
	aws := startAWS(t, tagged, listed)
	servers := startUpgradedServers(t, awsEnv(aws)...)

	host, port, _ := net.SplitHostPort(servers[0].HTTP)
	dirs := t.TempDir()
	runner, err := taskrun.New(aws, taskrun.Options{Dir: dirs})
	must(t, err)
	defer runner.Close()
	run := func(role, section string, command []string, environment ...string) *taskrun.Task {
		config := fmt.Sprintf(`{"bootstrapDir": %q, "transparentProxy": {"enabled": false}, %s,
			"consulServers": {"hosts": %q, "http": {"port": %s, "https": false}, "grpc": {"tls": false}}}`, t.TempDir(), section, host, port)
		task, err := runner.Run(taskrun.Spec{
			Cluster: "shop", Region: ecstask.Region, Environment: append(environment, "CONSUL_ECS_CONFIG_JSON="+config),
			Definition: &taskdef.Definition{Family: "web", TaskRoleARN: roles + role, Containers: []taskdef.Container{
				{Name: "app", Command: []string{"sleep", "infinity"}}, {Name: "mesh", Essential: new(false), Command: command},
			}},
		})
		must(t, err)
		return task
	}
	run("controller", `"controller": {}`, []string{programs.Path("cmd/consul-ecs"), "controller"},
		"CONSUL_HTTP_TOKEN="+cluster.Management, "LICTOR_CLUSTER=prod", `LICTOR_ROLES={"`+roles+`team/listed": ["web"]}`)
	const service = `"consulLogin": {"enabled": true}, "service": {"port": 8080}`
	byTags := run("tagged", service, []string{released, "mesh-init"})
	awaitRegistered(t, servers[0], byTags)
	byList := run("team/listed", service, []string{released, "mesh-init"})
	awaitRegistered(t, servers[0], byTags, byList)
	if n := aws.Total(awslocal.Counter{Service: "iam", Role: "listed"}).Calls; n > 0 {
		t.Errorf("%d calls to IAM for the listed role, want none", n)
	}
	byTags.KillContainer("app")
	awaitRegistered(t, servers[0], byList)
}

// awaitRegistered waits until exactly these tasks have a token and an instance of web.
func awaitRegistered(t *testing.T, server *cluster.Agent, tasks ...*taskrun.Task) {
	t.Helper()
	await(t, "tokens and instances", func() error {
		var tokens []api.ACLTokenListEntry
		var instances []api.CatalogService
		if err := clientOf(server).get("acl/tokens?authmethod="+ecstask.Method, &tokens); err != nil {
			return err
		}
		if err := clientOf(server).get("catalog/service/web", &instances); err != nil {
			return err
		}
		for _, task := range tasks {
			found := strings.Contains(fmt.Sprint(tokens), task.ID) && strings.Contains(fmt.Sprint(instances), task.ID)
			if !found || len(tokens) != len(tasks) || len(instances) != len(tasks) {
				return fmt.Errorf("%d tokens and %d instances, want %d; a task's log is %s", len(tokens), len(instances), len(tasks), task.Log("mesh"))
			}
		}
		return nil
	})
}
