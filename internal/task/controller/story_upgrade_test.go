package controller

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// releaseWithoutRecord is 0.6.0, the last release whose controllers keep no record.
const releaseWithoutRecord = "8ddbadb"

func TestStory_Upgrade(t *testing.T) {
	tier.In(t, "ci:upgrade", "release:seeds")
	program, err := programs.Release("consul-ecs", releaseWithoutRecord)
	if err != nil {
		t.Fatal(err)
	}
	forEachStory(t, func(s *story) {
		for range 1 + s.random.IntN(2) {
			s.addAccount()
		}
		s.step("0.6.0 sets up", func() {
			s.applySettings()
			for _, set := range s.settings {
				s.runRelease(program, set)
			}
		})
		for range 6 {
			// The release restores these within 10 s, so the upgrade takes their absence for a new setting.
			s.adminStep([]string{"from a list", "node", "creates a strict"})
		}
		s.step("the upgrade", s.restart)
		s.play(8)
	})
}

// runRelease runs the release's controller until it has applied its settings.
func (s *story) runRelease(program string, set settings) {
	c := s.newController(s.effective(set), runningTasks{})
	if set.kind == builtIn {
		// The built-in controller runs only inside a server's task. It has written the same objects as now, but no record.
		s.must(start(s.Context(), c))
		if record, _, _ := s.admin.ACL().PolicyReadByName("lictor-setup-record-"+cmp.Or(s.partition, "default"), nil); record != nil {
			s.must(s.admin.ACL().PolicyDelete(record.ID, nil))
		}
		return
	}

	task, err := s.aws.StartTask(awslocal.TaskSpec{Role: roleARN(set.account, "prod-listed")})
	s.must(err)
	roles, err := json.Marshal(set.trust.Roles)
	s.must(err)
	cmd := exec.CommandContext(s.Context(), program, string(set.kind))
	cmd.Env = append(os.Environ(),
		"ECS_CONTAINER_METADATA_URI_V4="+task.MetadataURI, "AWS_CONTAINER_CREDENTIALS_FULL_URI="+task.CredentialsURI,
		api.HTTPTokenEnvName+"="+localserver.Management, api.HTTPAddrEnvName+"="+s.server.URL(), api.HTTPCAFile+"="+s.server.Files.CA,
		taskrole.ClusterVariable+"="+set.trust.Cluster, taskrole.RolesVariable+"="+string(roles))
	if set.kind == withAgents {
		cmd.Args = append(cmd.Args, "-iam-role-path", set.path)
	} else {
		cmd.Env = append(cmd.Env, fmt.Sprintf(`CONSUL_ECS_CONFIG_JSON={"bootstrapDir": %q,
			"controller": {"iamRolePath": %q, "partitionsEnabled": %t, "partition": %q},
			"consulServers": {"hosts": "127.0.0.1", "http": {"port": %d}, "defaults": {"caCertFile": %q}}}`,
			s.TempDir(), set.path, s.partition != "", s.partition, s.server.HTTPS, s.server.Files.CA))
	}
	log := &testkit.Buffer{}
	cmd.Stderr = log
	s.must(cmd.Start())
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // It reports the signal.
		if s.Failed() {
			s.Log(log)
		}
	}()

	testkit.Eventually(s.T, "the release has applied its settings", func() bool {
		want := c.resources()
		want.TaskRoles = &aclsetup.TaskRoles{Owner: set.owner(), Trust: c.taskRoles.Trust}
		plan, err := want.Plan(s.Context(), s.admin)
		return err == nil && len(plan) == 0 && (set.kind == withAgents || s.hasNode(set))
	})
}
