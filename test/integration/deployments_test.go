//go:build ci || release

package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	deployedCluster = "arn:aws:ecs:us-west-2:111122223333:cluster/prod"
	deploymentsPath = "/v1/controller/deployments/" + deployedCluster

	rollingReport = `{"Deployments": [{"ECSService": "api", "ID": "d1", "Strategy": "ROLLING", "Status": "in progress", "Desired": 1,
		"Target": "b", "Revisions": [{"ID": "a", "TaskDefinition": "api:1", "Tasks": ["old"]},
		{"ID": "b", "TaskDefinition": "api:2", "Tasks": ["new"]}]}]}`
)

func deployedProxy(task string) string {
	arn := strings.Replace(deployedCluster, "cluster/", "task/", 1) + "/" + task
	return fmt.Sprintf(`"ID": %[1]q, "Kind": "connect-proxy", "Port": 20000, "Proxy": {"DestinationServiceName": "api"},
		"Meta": {"task-id": %[1]q, "task-arn": %q, "ecs-rollback": "true"}`, task, arn)
}

// reportInbound sends the status of a task's proxy. A failure shows in the counts that the caller waits for.
func reportInbound(t *testing.T, to config.Config, node, task string, requests, errors int) {
	t.Helper()
	call(t, to, http.MethodPut, "/v1/agent/connect/calls", fmt.Sprintf(
		`{"Service": "api", "Proxy": {"ID": %q, "Node": %q, "Proxy": "built-in", "Inbound": {"Requests": %d, "Errors": %d}}}`,
		task, node, requests, errors))
}

// awaitDeployment waits until the deployment of api has a property. report is called before each look.
func awaitDeployment(t *testing.T, at config.Config, what string, report func(), has func(*deployment.View) bool) {
	t.Helper()
	pace := time.NewTicker(250 * time.Millisecond) // a verdict takes 20 seconds
	defer pace.Stop()
	testkit.Eventually(t, what, func() bool {
		<-pace.C
		report()
		var views []deployment.View
		_, text := call(t, at, http.MethodGet, "/v1/connect/deployments/api", "")
		return json.Unmarshal([]byte(text), &views) == nil && len(views) == 1 && has(&views[0])
	})
}

func TestDeployments_NewLeaderAndRestore(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfgs := threeServers(t)
	for i := range cfgs {
		path := filepath.Join(cfgs[i].DataDir, "audit.json")
		sink := config.AuditSink{Name: "a", Type: "file", Format: "json", Path: path, Include: []string{"deployment.*"}}
		cfgs[i].Audit = config.Audit{Enabled: true, Sinks: []config.AuditSink{sink}}
		cfgs[i].RaftMultiplier = 5 // a verdict needs 20 seconds of one term, which a stall of the machine must not end
	}
	startAll(t, cfgs)
	for _, task := range []string{"old", "new"} {
		must(t, cfgs[0], http.MethodPut, "/v1/catalog/register", fmt.Sprintf(
			`{"Node": %q, "Address": "127.0.0.1", "Service": {"Service": "api-proxy", %s}}`, deployedCluster, deployedProxy(task)))
	}
	testkit.Eventually(t, "a stored deployment", func() bool {
		return strings.Contains(must(t, cfgs[1], http.MethodPut, deploymentsPath, rollingReport), `"d1"`)
	})

	_, first := raftNames(t, cfgs[0])
	testkit.Eventually(t, "another leader", func() bool {
		if _, leader := raftNames(t, cfgs[0]); leader != first && leader != "" {
			return true
		}
		call(t, cfgs[0], http.MethodPost, "/v1/operator/raft/transfer-leader", "")
		return false
	})
	calls := func() { // at least one proxy reports to a follower
		reportInbound(t, cfgs[0], deployedCluster, "old", 900, 0)
		reportInbound(t, cfgs[1], deployedCluster, "new", 100, 100)
	}
	withdrawn := func(v *deployment.View) bool {
		return v.NeedsStop() && v.Traffic[1].Share == 0 && v.Verdict.Source.Calls == 900
	}
	awaitDeployment(t, cfgs[2], "the withdrawal", calls, withdrawn)
	testkit.Eventually(t, "its audit event", func() bool {
		return slices.ContainsFunc(cfgs, func(cfg config.Config) bool {
			log, err := os.ReadFile(cfg.Audit.Sinks[0].Path)
			return err == nil && strings.Contains(string(log), `"deployment.withdraw"`)
		})
	})

	snapshot := must(t, cfgs[0], http.MethodGet, "/v1/snapshot", "")
	must(t, cfgs[0], http.MethodPut, deploymentsPath, `{"Deployments": [{"ECSService": "api", "ID": "d1", "Status": "rolled back"}]}`)
	if text := must(t, cfgs[1], http.MethodGet, attentionPath, ""); !strings.Contains(text, "100 of 100 calls failed in a minute") {
		t.Errorf("the findings after the rollback are %s, want the withdrawal with its counts", text)
	}
	must(t, cfgs[0], http.MethodPut, "/v1/snapshot", snapshot)
	awaitDeployment(t, cfgs[2], "counts of the restored deployment", calls, func(v *deployment.View) bool {
		return withdrawn(v) && v.Traffic[1].Failed == 100
	})
	if orders := must(t, cfgs[1], http.MethodPut, deploymentsPath, `{}`); !strings.Contains(orders, `"Stop":true`) {
		t.Errorf("the orders after the restore are %s, want a stop", orders)
	}
}

func TestDeployments_ClientAgent(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfgs, _ := meshAgents(t)
	must(t, cfgs[1], http.MethodPut, "/v1/agent/service/register", `{"Name": "api-proxy", `+deployedProxy("new")+`}`)
	report := func() {
		call(t, cfgs[1], http.MethodPut, deploymentsPath, rollingReport)
		reportInbound(t, cfgs[1], "", "new", 70, 0)
	}
	awaitDeployment(t, cfgs[1], "the calls of a task with an agent", report, func(v *deployment.View) bool {
		return v.Traffic[1].Calls == 70
	})
}
