package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/tier"
)

// An admin declines the plan of the manual's first command, and accepts that of the second.
func TestManual_UndoRemoval(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	base := newDatacenter(t, "dc1", 1, "", taskrun.Options{HealthInterval: time.Second, Images: images()}, "bash")
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	defer cancel()
	w := &dataplaneWorld{ecsWorld: base, ctx: ctx, api: base.servers[0].api(), ecsCluster: dataplaneCluster}
	w.controlWith(t, "dc1", `{"iamRolePath":"/consul-ecs/"}`)
	w.until(t, "the controller has recorded its setup", func() error {
		record, err := aclsetup.ReadRecord(ctx, w.api, "")
		if !record[setuprecord.Grant{Kind: setuprecord.MainRule, Name: aclsetup.DefaultServiceMethod}] {
			return errors.Join(errors.New("the record lacks the rule for services"), err)
		}
		return nil
	})

	const role = "consul-ecs-mesh-gateway-role"
	w.shell(t, "consul acl role delete -name "+role+"; consul acl auth-method delete -name "+aclsetup.DefaultServiceMethod)
	everything, onlyMethod, _ := strings.Cut(commandsThatNeed(t, "ecs/controller.md", "a controller"), "\n")
	if out := w.shell(t, "! echo no | "+everything); !strings.Contains(out, "+ role "+role) {
		t.Errorf("the plan lacks the role:\n%s", out)
	}
	w.shell(t, "echo yes | "+onlyMethod)
	w.until(t, "the auth method has its rules again", func() error {
		rules, _, err := w.api.ACL().BindingRuleList(aclsetup.DefaultServiceMethod, nil)
		if len(rules) == 0 {
			return errors.Join(errors.New("there are none"), err)
		}
		return nil
	})
	if restored, _, err := w.api.ACL().RoleReadByName(role, nil); restored != nil || err != nil {
		t.Errorf("RoleReadByName(%q) = %v, %v, want no role", role, restored, err)
	}
}
