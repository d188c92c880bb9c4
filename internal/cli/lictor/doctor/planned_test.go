package doctor

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/localserver"
)

func TestDoctor_PlannedOrCrashing(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	start := func(s *testSite) {
		spec := awslocal.TaskSpec{Role: "outsider", Cluster: ecsCluster, Family: "web", Group: "service:web", Region: ecsRegion, Tags: meshTags}
		var err error
		if s.tasks["web"], err = s.aws.StartTask(spec); err != nil {
			t.Fatal(err)
		}
	}
	scaleIn := stops("web", "ServiceSchedulerInitiated", "Scaling activity initiated by (deployment ecs-svc/1)", "", "")
	for _, c := range []struct {
		then     func(*testSite)
		severity finding.Severity
		what     string
	}{
		{scaleIn, finding.Skipped, "as planned"},
		{func(*testSite) {
			for _, entry := range []string{
				`{"Kind":"service-intentions","Name":"idle","Sources":[{"Name":"web","Action":"allow"}]}`,
				`{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"idle","Port":80,"Service":"idle"}]}`,
			} {
				if _, err := server.Client(t).Raw().Write("/v1/config", json.RawMessage(entry), nil, nil); err != nil {
					t.Fatal(err)
				}
			}
		}, finding.Skipped, "idle, which has no instance now"},
		{func(s *testSite) { scaleIn(s); start(s) }, finding.Skipped, "has been starting for"},
		{func(s *testSite) {
			for range 4 {
				s.stop("web", "EssentialContainerExited", "Essential container in task exited", "", "")
				start(s)
			}
		}, finding.Error, "web:1 is in a crash loop: 3 tasks"},
	} {
		list, printed := newSite(t, server, &misconfiguration{then: c.then}).runDoctor()
		list = slices.DeleteFunc(list, func(f result) bool { return f.Check == "autopilot" })
		worst := problems(list)
		if len(worst) == 0 {
			worst = withSeverity(list, finding.Skipped)
		}
		if !slices.ContainsFunc(worst, func(f result) bool { return f.Severity == c.severity && strings.Contains(f.What, c.what) }) {
			t.Errorf("want %q, and nothing worse than %s, in %s", c.what, c.severity, printed)
		}
	}
}

func TestDoctor_Partitions(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	newSite(t, server, &misconfiguration{})
	_, _, err := server.Client(t).Partitions().Create(t.Context(), &api.Partition{Name: "shop"}, nil)
	if err == nil {
		check := &api.AgentCheck{Name: "disk", Status: api.HealthCritical}
		node := &api.CatalogRegistration{Node: "n", Address: "127.0.0.1", Partition: "shop", Check: check}
		_, err = server.Client(t).Catalog().Register(node, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		variable, flag, want string
		found                bool
	}{
		{"", "", "Partitions checked: default, shop", true},
		{"Shop", "", "Partitions checked: shop; not checked: default\n", true},
		{"shop", "default", "Partitions checked: default; not checked: shop\n", false},
		{"shpo", "", "partition shpo does not exist; the cluster has default", false},
	} {
		got := clitest.Environment{Root: Command(), Env: map[string]string{"CONSUL_PARTITION": c.variable}}.Run(t, "-partition="+c.flag)
		if !strings.Contains(got.Out, c.want) || strings.Contains(got.Out, "Node n is unhealthy") != c.found {
			t.Errorf("the doctor prints\n%s\nwant %+v", got.Out, c)
		}
	}
}

// The account can have the tasks of another cluster, in a partition that this one lacks.
func TestDoctor_TasksOfUnknownPartition(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	newSite(t, server, &misconfiguration{define: []string{"-partition", "other"}, absent: "api"})
	check := &api.AgentCheck{Name: "disk", Status: api.HealthCritical}
	node := &api.CatalogRegistration{Node: "n", Address: "127.0.0.1", Check: check}
	if _, err := server.Client(t).Catalog().Register(node, nil); err != nil {
		t.Fatal(err)
	}

	if got := (clitest.Environment{Root: Command()}).Run(t); !strings.Contains(got.Out, "Node n is unhealthy") {
		t.Errorf("the doctor prints\n%s\nwant the problem in the default partition", got.Out)
	}
}
