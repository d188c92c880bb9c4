//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// The managed servers begin with the last release. An admin's removals outlast their upgrade and their replacement.
func TestRemoved_OnManagedServers(t *testing.T) {
	tier.In(t, "release:dependencies")
	t.Parallel()
	d := dependents{System: newSystem(t, harness.Config{Commit: programs.LastRelease, Upgradable: true, Servers: 3})}
	web := harness.ServiceSpec{Name: "web", Calls: []workload.Load{{To: "api", Rate: 1, NewConnections: true}}}
	d.Start(t, harness.ServiceSpec{Name: "api", Port: appPort}, web)
	d.tasks = map[string]*harness.Task{"api": d.Service("api").Tasks()[0]}

	d.limitRule(t, "${entity_tags."+aclsetup.TagServiceName+"}")
	d.wantSameRules(t, "the upgrade", d.Upgrade)
	d.limitRule(t, "consul-ecs-mesh-gateway-role")
	d.wantSameRules(t, "the replacement of the servers", d.ReplaceServers)
	if alarms := d.Alarms(); slices.Contains(alarms, "lictor-lasting-error") || slices.Contains(alarms, "lictor-settings-fail") {
		t.Errorf("Alarms() = %q before the deletion", alarms)
	}

	_, err := d.API.ACL().AuthMethodDelete(aclsetup.DefaultServiceMethod, nil)
	harness.Must(t, err)
	deleted := time.Now()
	d.ReplaceServers(t)
	harness.Await(t, "the alarm fires", func() error {
		if alarms := d.Alarms(); !slices.Contains(alarms, "lictor-lasting-error") {
			return fmt.Errorf("the alarms are %q", alarms)
		}
		return nil
	})
	t.Logf("REPORT: the alarm fires %v after the deletion of the auth method", time.Since(deleted).Round(time.Second))
	if method, _, _ := d.API.ACL().AuthMethodRead(aclsetup.DefaultServiceMethod, nil); method != nil {
		t.Fatal("SAFETY: the auth method has returned")
	}

	doctor := d.Laptop("admin").Run("lictor doctor")
	t.Log(doctor)
	repair := regexp.MustCompile(`lictor\s+setup\s+-repair`).FindString(doctor.Stdout)
	if doctor.Exit != 1 || repair == "" {
		t.Fatal("the doctor names no repair")
	}
	d.repair(t)
	d.awaitRecovery(t, "the auth method and its repair")
}

// repair lets the controller repeat all that an admin has removed.
func (d dependents) repair(t *testing.T) {
	t.Helper()
	result := d.Laptop("admin").Run("lictor setup -repair -yes")
	t.Log(result)
	if result.Exit != 0 {
		t.Fatal("lictor setup -repair has failed")
	}
}

func (d dependents) bindingRules(t *testing.T) (rules []*api.ACLBindingRule) {
	harness.Await(t, "the binding rules are read", func() (err error) {
		rules, _, err = d.API.ACL().BindingRuleList(aclsetup.DefaultServiceMethod, nil)
		return err
	})
	return rules
}

func (d dependents) limitRule(t *testing.T, bindName string) {
	rules := d.bindingRules(t)
	rule := rules[slices.IndexFunc(rules, func(r *api.ACLBindingRule) bool { return r.BindName == bindName })]
	rule.Selector = `entity_name != "intruder"`
	_, _, err := d.API.ACL().BindingRuleUpdate(rule, nil)
	harness.Must(t, err)
}

func (d dependents) wantSameRules(t *testing.T, event string, run func(testing.TB)) {
	before := d.bindingRules(t)
	run(t)
	d.awaitCalls(t, "web", time.Now())
	isSame := func(a, b *api.ACLBindingRule) bool { return a.ID == b.ID && a.Selector == b.Selector }
	if !slices.EqualFunc(before, d.bindingRules(t), isSame) {
		t.Errorf("SAFETY: %s has changed the binding rules", event)
	}
}
