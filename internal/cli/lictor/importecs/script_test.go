package importecs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// liveService is the shop's api-service in ECS, for the AWS CLI.
type liveService struct {
	mu        sync.Mutex // guards all fields
	revisions []string   // of its deployments, the primary one first
	network   liveNetwork
	image     string // of the application in the last registered revision
	updates   int
}

type liveNetwork struct {
	Subnets  []string `json:"subnets"`
	Groups   []string `json:"securityGroups"`
	PublicIP string   `json:"assignPublicIp,omitempty"`
}

func newLiveService() *liveService {
	return &liveService{revisions: []string{"Api:3"}, network: liveNetwork{Subnets: []string{"subnet-1"}, Groups: []string{"sg-2"}}}
}

func (s *liveService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const prefix = "arn:aws:ecs:eu-west-1:123456789012:task-definition/"
	var request struct {
		TaskDefinition       string
		ContainerDefinitions []struct{ Name, Image string }
		NetworkConfiguration struct{ AWSVPCConfiguration liveNetwork }
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	_, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	switch action {
	case "DescribeServices":
		var deployments []map[string]string
		for _, revision := range s.revisions {
			deployments = append(deployments, map[string]string{"taskDefinition": prefix + revision})
		}
		fmt.Fprintf(w, `{"services": [{"deployments": %s, "networkConfiguration": {"awsvpcConfiguration": %s}}]}`,
			jsonText(deployments), jsonText(s.network))
	case "RegisterTaskDefinition":
		for _, c := range request.ContainerDefinitions {
			if c.Name == "app" {
				s.image = c.Image
			}
		}
		fmt.Fprintf(w, `{"taskDefinition": {"taskDefinitionArn": "%sApi:%d"}}`, prefix, 40+s.updates)
	case "UpdateService":
		s.revisions = slices.Insert(s.revisions, 0, taskmeta.ResourceName(request.TaskDefinition))
		s.network = request.NetworkConfiguration.AWSVPCConfiguration
		s.updates++
		fmt.Fprint(w, `{"service": {}}`)
	}
}

// deploy runs services/api.sh of an import against s.
func (s *liveService) deploy(t *testing.T, d outputDirectory, variables ...string) (string, error) {
	t.Helper()
	installed.Program(t, "aws")
	server := httptest.NewServer(s)
	defer server.Close()

	cmd := exec.CommandContext(t.Context(), "sh", filepath.Join(d.path, "services", "api.sh"))
	cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"), "AWS_ENDPOINT_URL=" + server.URL, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_CONFIG_FILE=" + os.DevNull,
	}, variables...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestScript_ChangedService(t *testing.T) {
	tier.In(t, "release:import")
	d := newOutput(t)
	d.run(shop, "-security-group sg-1a")

	for name, change := range map[string]func(*liveService){
		"a fix was deployed":             func(s *liveService) { s.revisions = []string{"Api:4"} },
		"the imported revision hangs":    func(s *liveService) { s.revisions = []string{"Api:3", "Api:2"} },
		"a group that a database admits": func(s *liveService) { s.network.Groups = []string{"sg-2", "sg-db"} },
		"another subnet":                 func(s *liveService) { s.network.Subnets = []string{"subnet-2"} },
		"a public address":               func(s *liveService) { s.network.PublicIP = "ENABLED" },
	} {
		s := newLiveService()
		change(s)
		out, err := s.deploy(t, d)
		if err == nil || s.image != "" || !strings.Contains(out, "Not deployed") {
			t.Errorf("%s: the script replaces what serves the calls, want a stop: %v\n%s", name, err, out)
		}
	}
}

// A second run deploys the settings of step 4, or corrects a first deployment that hangs.
func TestScript_RunsAgain(t *testing.T) {
	tier.In(t, "release:import")
	d := newOutput(t)
	d.run(shop, "-security-group sg-1a")
	s := newLiveService()

	for run := range 2 {
		out, err := s.deploy(t, d)
		if err != nil || s.updates != run+1 || join(s.network.Groups) != "sg-1a, sg-2" {
			t.Fatalf("run %d leaves the groups %v, want a deployment with the old and the new one: %v\n%s", run, s.network.Groups, err, out)
		}
	}

	s.revisions = []string{"Api:4"} // a prefix of the script's own revisions
	if out, err := s.deploy(t, d); err == nil {
		t.Errorf("the script replaces a revision of the pipeline, want a stop:\n%s", out)
	}
	if out, err := s.deploy(t, d, "LICTOR_SKIP_CHECK=1"); err != nil {
		t.Errorf("the script fails with LICTOR_SKIP_CHECK: %v\n%s", err, out)
	}
}

func TestScript_AdviceAfterStop(t *testing.T) {
	tier.In(t, "release:import")
	first := newOutput(t)
	first.run(shop, "")
	first.edit("security-group", "", "sg-1a\n")
	s := newLiveService()
	s.revisions = []string{"Api:4"}
	s.network.Groups = []string{"sg-db", "sg-2"}
	out, _ := s.deploy(t, first)

	flags := regexp.MustCompile(`-only \S+ -security-group sg-\w+`).FindString(out)
	changed := strings.NewReplacer("Api:3", "Api:4", `"image": "Api"`, `"image": "fixed"`, `["sg-2"]`, `["sg-db", "sg-2"]`)
	second := newOutput(t)
	second.run(shopWith(t, changed.Replace), flags)
	out, err := s.deploy(t, second)
	if err != nil || s.image != "fixed" || join(s.network.Groups) != "sg-1a, sg-2, sg-db" {
		t.Errorf("the service has the image %q and the groups %v, want the fix and three groups: %v\n%s", s.image, s.network.Groups, err, out)
	}
}
