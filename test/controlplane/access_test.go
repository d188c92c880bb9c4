//go:build ci || release

package controlplane

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// access is a system with tasks and people, whose access is compared with a model all the time.
type access struct {
	*system
	model
	rand  *rand.Rand
	admin *person // runs the commands

	probes    []*probe
	checked   atomic.Int64 // results that were compared with the model
	restoring atomic.Bool
	withoutS3 bool

	tasks  map[string]*taskrun.Task // the newest of each service
	leaves map[string][]string      // serial numbers of the copied certificates, by service
	guests string                   // ARN of the role that lictor setup grants
	static []string                 // accessors of the static tokens
	saved  map[string]bool          // model.granted at the last snapshot
}

// accessEvent changes the model and the system.
type accessEvent struct {
	name  string
	run   func(*access)
	needs string   // the AWS services without which it cannot end
	away  []string // those that are away while it runs
}

const awsServices = "iam sts kms s3 ecs secretsmanager"

var (
	accessChanges = []accessEvent{
		{name: "another intention denies", run: (*access).moveDenial},
		{name: "a role of people is removed or granted", run: (*access).toggleGuests},
		{name: "a static token is replaced", run: (*access).replaceToken},
		{name: "IAM denies or allows a task role", run: (*access).toggleBatch, needs: "iam sts"},
		{name: "a task logs in again", run: func(a *access) { a.logInAgain(a.tasks[a.pick(callers)]) }, needs: "sts"},
		{name: "a task is revoked", run: (*access).revokeTask, needs: "sts ecs secretsmanager"},
		{name: "a service is revoked", run: (*access).revokeService},
		{name: "a person is revoked", run: (*access).revokePerson},
		{name: "the root is rotated", run: (*access).rotate, needs: "kms"},
		{name: "the leader is killed", run: (*access).killLeader, needs: "secretsmanager"},
	}
	accessSetbacks = []accessEvent{
		{name: "the snapshot is restored", run: (*access).restore, needs: "sts kms"},
		{name: "all servers are killed", run: (*access).killServers, needs: "sts kms s3 ecs secretsmanager"},
	}
)

// accessRound returns each event once, with each AWS service away during one of them. The setbacks come late, when there is much to undo.
func accessRound(r *rand.Rand) []accessEvent {
	round := slices.Clone(accessChanges)
	r.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
	for _, setback := range accessSetbacks {
		round = slices.Insert(round, len(round)-r.IntN(3), setback)
	}
	for service := range strings.FieldsSeq(awsServices) {
		for _, i := range r.Perm(len(round)) {
			if !strings.Contains(round[i].needs, service) {
				round[i].away = append(round[i].away, service)
				break
			}
		}
	}
	// This would hide the revocations from later events. IAM is away so that it cannot repeat a denial that the restore has lost.
	return append(round, accessEvent{name: "old roots are removed before a restore", run: (*access).endTrust, away: []string{"iam"}})
}

// Whoever was refused stays refused unless a command has said otherwise, and nobody else loses a call. A release run has three rounds.
func TestAccess_AgainstModel(t *testing.T) {
	tier.In(t, "ci:servers", "release:access")
	a := startAccess(t)
	rounds := 1
	if tier.Release.Enabled() {
		rounds = 3
	}
	for range rounds {
		a.save()
		for _, e := range accessRound(a.rand) {
			a.logf("seed %d: %s; away: %v", tier.Seed(t), e.name, e.away)
			a.setAway(e.away)
			e.run(a)
			a.setAway(nil)
			a.Await("a write that is saved", 0, func() error { // the servers need a moment to notice that S3 is back
				_, err := a.client.KV().Put(&api.KVPair{Key: "written"}, nil)
				return err
			})
		}
	}
	a.logf("the proxies still follow the servers")
	a.moveDenial()
	a.awaitProxies()
	a.awaitProbes()
	a.stopLoad()
	a.logf("%d results of %d probes were compared with the model", a.checked.Load(), len(a.probes))
}

func startAccess(t *testing.T) *access {
	a := &access{
		system: newSystem(t), rand: rand.New(rand.NewPCG(tier.Seed(t), 0)), tasks: map[string]*taskrun.Task{}, leaves: map[string][]string{},
		model: model{granted: map[string]bool{}, revoked: map[string]bool{}, exempt: map[string]bool{}},
	}
	a.kind = "sidecar"
	a.must(os.Symlink(realenvoy.Path(t), filepath.Join(a.Programs, "envoy")))
	a.must(os.Chmod(filepath.Dir(a.Programs), 0o755)) //nolint:gosec // a sidecar drops root before it starts Envoy
	a.admin = a.newPerson("Administrator", "admin")
	a.Create(3)
	a.allow(&a.Name, `"kms:GetPublicKey", "kms:Sign"`) // for the keys of rotations
	a.Await("the secrets", 0, func() (err error) {
		a.client, err = a.Client(nil)
		return err
	})
	a.admin.logIn()
	token, err := a.admin.output("lictor login -print-token 2>/dev/null -server-id " + people.ServerID(controlplane.ClusterARN, a.Name))
	a.must(err)
	a.admin.env = append(a.admin.env, "CONSUL_HTTP_TOKEN="+strings.TrimSpace(token)) // a stored login is for one address

	timeout := callTimeout.Milliseconds() // a busy machine must not fail a call
	a.setEntry(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, Config: map[string]any{
		"local_connect_timeout_ms": timeout, "handshake_timeout_ms": timeout,
	}})
	for _, callee := range callees {
		for _, caller := range callers {
			a.granted[intention(caller, callee)] = true
		}
		a.setEntry(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: callee, ConnectTimeout: callTimeout})
		a.writeIntentions(callee)
		a.startTask(callee)
	}
	for _, caller := range callers {
		a.addCaller(caller)
	}

	batch := a.createRole("/consul-ecs/", "batch", types.Tag{Key: new("consul.hashicorp.com.service-name"), Value: new("batch")})
	a.allow(new("batch"), `"iam:GetRole"`)
	a.addLogin("a login of batch", a.taskLogin(a.session(batch, strings.Repeat("b", 32))), nil, "batch")
	a.guests = a.createRole("/", "Guests")
	a.toggleGuests()
	a.command("consul acl token create -description monitoring -role-name lictor-viewer")
	a.addPerson("alice", a.admin.role)
	a.addPerson("bob", a.admin.role)
	a.addPerson("carol", a.guests)
	a.replaceToken()
	a.moveDenial()
	return a
}

func (a *access) setEntry(entry api.ConfigEntry) {
	a.Await(entry.GetKind(), 0, func() error {
		_, _, err := a.client.ConfigEntries().Set(entry, nil)
		return a.ignoreUnsaved(err)
	})
}

// ignoreUnsaved accepts a write that is in force but not yet safe, while S3 is away.
func (a *access) ignoreUnsaved(err error) error {
	if err != nil && a.withoutS3 && strings.Contains(err.Error(), apiclient.UnsavedText) {
		return nil
	}
	return err
}

func (a *access) pick(names []string) string { return names[a.rand.IntN(len(names))] }

// setAway fails all requests to some AWS services, and no others.
func (a *access) setAway(services []string) {
	a.exempt["sts"] = slices.Contains(services, "sts")
	a.withoutS3 = slices.Contains(services, "s3")
	fault := []awslocal.Fault{unavailable, {Cut: true}}[a.rand.IntN(2)]
	a.change(func() error {
		a.SetFault(func(service, _ string) awslocal.Fault {
			if slices.Contains(services, service) {
				return fault
			}
			return awslocal.Fault{}
		})
		return nil
	})
}
