//go:build ci || release

package upgrade

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/programs"
)

// recordedTasks begins the ARNs of the tasks in the ECS cluster whose controller has a setup record in the archives.
const recordedTasks = "arn:aws:ecs:eu-central-1:123456789012:task/recorded/"

// setupNames matches what the admin has kept of that setup, what they have removed, and what the test adds.
var setupNames = regexp.MustCompile(`(role/kept|role/removed|role/added|"preview|"added|"consul-ecs-mesh-gateway-role)"`)

// testSetupRecord runs a controller with a further role and a further namespace. It has to add these, and nothing that the admin has
// removed: the listed role removed, the namespace preview, and the binding rule of mesh gateways.
func testSetupRecord(t *testing.T, s *site, server agent) {
	if !s.has("controller-keys") {
		return // Releases before 72fe93b store no record.
	}
	ecs := httptest.NewServer(http.HandlerFunc(serveRecordedCluster))
	defer ecs.Close()
	host, port, err := net.SplitHostPort(server.addr)
	must(t, err)

	const role = "arn:aws:iam::123456789012:role/"
	controller := &agentproc.Process{Cmd: exec.Command(programs.Path("cmd/consul-ecs"), "controller")}
	controller.Cmd.Env = []string{
		"AWS_ENDPOINT_URL=" + ecs.URL, "AWS_REGION=eu-central-1", "AWS_ACCESS_KEY_ID=controller", "AWS_SECRET_ACCESS_KEY=secret",
		"AWS_EC2_METADATA_DISABLED=true", "ECS_CONTAINER_METADATA_URI_V4=" + ecs.URL + "/metadata",
		"CONSUL_HTTP_TOKEN=" + server.token, "LICTOR_CLUSTER=recorded",
		fmt.Sprintf(`LICTOR_ROLES={"%[1]skept": ["kept"], "%[1]sremoved": ["removed"], "%[1]sadded": ["added"]}`, role),
		fmt.Sprintf(`CONSUL_ECS_CONFIG_JSON={"bootstrapDir": %q, "controller": {"partitionsEnabled": true},
			"consulServers": {"hosts": %q, "defaults": {"tls": false}, "http": {"port": %s, "https": false}}}`, t.TempDir(), host, port),
	}
	must(t, controller.Start())
	defer controller.Kill()

	await(t, "SAFETY: the controller forgets a removal, or adds nothing", func() error {
		var got []string
		for _, path := range []string{"acl/auth-method/" + ecstask.Method, "acl/binding-rules?authmethod=" + ecstask.Method, "namespaces"} {
			body, err := server.do(http.MethodGet, path, "")
			if err != nil {
				return err
			}
			for _, name := range setupNames.FindAllString(string(body), -1) {
				got = append(got, strings.Trim(name, `"`))
			}
		}
		slices.Sort(got)
		got = slices.Compact(got)
		if want := []string{"added", "role/added", "role/kept"}; !slices.Equal(got, want) {
			return fmt.Errorf("the setup has %q, want %q; the controller printed:\n%s", got, want, controller.Log())
		}
		return nil
	})
}

// serveRecordedCluster is a fake of the controller's metadata, and of ECS with a task in each of the namespaces preview and added.
func serveRecordedCluster(w http.ResponseWriter, r *http.Request) {
	var arns []string
	var tasks []jsonObject
	for i, namespace := range []string{"preview", "added"} {
		arn := fmt.Sprintf("%s%032x", recordedTasks, i+1)
		arns = append(arns, arn)
		tasks = append(tasks, jsonObject{"taskArn": arn, "lastStatus": "RUNNING", "desiredStatus": "RUNNING", "tags": []jsonObject{
			{"key": "consul.hashicorp.com/partition", "value": "default"}, {"key": "consul.hashicorp.com/namespace", "value": namespace},
		}})
	}
	var request struct{ DesiredStatus string }
	_ = json.NewDecoder(r.Body).Decode(&request) // The request for metadata has no body.

	response := jsonObject{}
	_, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	switch {
	case r.URL.Path == "/metadata/task":
		response = jsonObject{"Cluster": "recorded", "TaskARN": recordedTasks + strings.Repeat("c", 32), "Family": "controller"}
	case action == "ListTasks" && request.DesiredStatus != "STOPPED":
		response["taskArns"] = arns
	case action == "DescribeTasks":
		response["tasks"] = tasks
	}
	_ = json.NewEncoder(w).Encode(response) // It fails if the controller was killed.
}
