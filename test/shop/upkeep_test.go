//go:build linux && (ci || release)

package shop

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// The shop begins with the last release, whose tools are not judged.
func TestUpkeep(t *testing.T) {
	tier.In(t, "release:stories-upkeep")
	harness.Need(t, "curl")
	config := prepareShop(t)
	config.Commit = programs.LastRelease
	config.Upgradable = true
	s := newShop(t, config)
	s.start(t, services(shortDraining))
	s.play(t,
		episode{
			name: "upgrade of the servers", harmless: true,
			begin: onlyInMesh(func(_ *testing.T, system *harness.System) { system.Upgrade(t) }), // the programs outlast the episode
		},
		episode{
			name: "upgrade of the tasks", harmless: true, // In this order, each release calls the other.
			begin: deployInTurn("api", "stock", "web", "worker", "mail"),
		},
		episode{
			name: "new root", harmless: true, // payments and cart still have the old sidecar
			operate: rotateRoot,
		},
		episode{
			name: "a change to Envoy", harmless: true,
			begin: inOrder(deploy(useEnvoy, "mail"), awaitSteady("mail")),
		},
	)
	t.Run("a job with a rule for one path", s.runJob) // last, since the doctor reports its denied calls
}

func deployInTurn(services ...string) action {
	var steps []action
	for _, name := range services {
		steps = append(steps, deploy(goodRevision, name), awaitSteady(name))
	}
	return inOrder(steps...)
}

func useEnvoy(spec *harness.ServiceSpec) { spec.Flags = append(spec.Flags, "-proxy=envoy") }

// rotateRoot changes from KMS to the built-in provider, which has the same steps as a change to another key in KMS.
func rotateRoot(t *testing.T, s *shop) {
	before, _, err := s.mesh.API.Connect().CARoots(nil)
	harness.Must(t, err)
	succeed(t, s.mesh.Laptop("admin"), `echo '{"Provider": "consul", "Config": {}}' | consul connect ca set-config -config-file -`)
	after, _, err := s.mesh.API.Connect().CARoots(nil)
	harness.Must(t, err)
	if after.ActiveRootID == before.ActiveRootID {
		t.Errorf("the root %s is still active", before.ActiveRootID)
	}
}

// runJob runs a standalone task, which may only read the status of mail, and has to leave nothing behind.
func (s *shop) runJob(t *testing.T) {
	s.mesh.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "mail", Protocol: "http"})
	rule := &api.IntentionHTTPPermission{PathExact: "/status", Methods: []string{"GET"}}
	_, err := s.mesh.API.Connect().IntentionUpsert(&api.Intention{
		SourceName: "report", DestinationName: "mail",
		Permissions: []*api.IntentionPermission{{Action: api.IntentionActionAllow, HTTP: rule}},
	}, nil)
	harness.Must(t, err)

	definition := s.mesh.Register(t, harness.ServiceSpec{
		Name:  "report",
		Calls: []workload.Load{{To: "mail"}},
		Command: `call() { curl --silent --output /dev/null --write-out '%{http_code} ' --request "$1" "http://mail:8080$2"; }
			call GET /status; call POST /status; call GET /queue; echo`,
	})
	job := s.mesh.Run(t, definition, s.mesh.MeshGroup)
	job.AwaitStopped(t)
	if got, want := strings.TrimSpace(job.Log(harness.AppContainer)), "200 403 403"; got != want {
		t.Errorf("SAFETY: the job's calls have the statuses %q, want %q", got, want)
	}

	instances, _, err := s.mesh.API.Catalog().Service("report", "", nil)
	harness.Must(t, err)
	tokens, _, err := s.mesh.API.ACL().TokenList(nil)
	harness.Must(t, err)
	ofJob := func(token *api.ACLTokenListEntry) bool { return strings.Contains(token.Description, job.ID) }
	if hasToken := slices.ContainsFunc(tokens, ofJob); len(instances) > 0 || hasToken {
		t.Errorf("the job has left %d instances, and its token: %t", len(instances), hasToken)
	}
}
