package revocationapi

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/api/v1/operatorapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	stolen  = "0123abcd0123456789abcdef01234567"
	sibling = "0123abcdf123456789abcdef01234567"
	unknown = "ffffffff0123456789abcdef01234567"
)

var web = serviceIn(tenancy.Default, "web")

type world struct {
	*apitest.World
	api    *API
	behind []proxycfg.SyncStatus
	due    deadlines
	noCA   bool
}

func (w *world) NotEnforcing(context.Context) ([]proxycfg.SyncStatus, error) { return w.behind, nil }

func newWorld(t *testing.T) *world {
	w := &world{World: apitest.NewWorld(t)}
	w.api = &API{Backend: w.Backend, Proxies: w}
	w.api.CanSign = func(context.Context, *state.Tx) (bool, error) { return !w.noCA, nil }
	w.MeshRoot()
	apitest.Must(w.Methods.Set(t.Context(), w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default}, nil))(t)
	w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "${entity_name}"})
	return w
}

func (w *world) login(proven, claimed string) (*acl.Token, error) {
	return w.Logins.Login(w.T.Context(), loginapi.LoginRequest{
		Scope: tenancy.Default, AuthMethod: "m", BearerToken: logging.Secret("entity_name=web session_name=" + proven),
		Meta: map[string]string{apitest.TaskKey: claimed},
	})
}

func registration(service, task string) fsm.Register {
	return fsm.Register{
		Node: catalog.Node{Node: "ecs", Address: "127.0.0.1", Scope: tenancy.Default},
		Instance: &catalog.Instance{Service: catalog.Service{
			ID: service + "-" + task, Service: service, Scope: tenancy.Default, Meta: map[string]string{"task-id": task},
		}},
	}
}

func (w *world) start(task string) *acl.Token {
	token := apitest.Must(w.login(task, task))(w.T)
	w.Propose(registration("web", task))
	return token
}

func (w *world) revoke(target Target, opts revocation.Options) *revocation.Plan {
	w.T.Helper()
	return apitest.Must(w.api.Revoke(w.T.Context(), w.Root, target, opts))(w.T)
}

func (w *world) exists(token *acl.Token) bool {
	return apitest.Must(w.State.Read().TokenBySecret(nil, token.SecretID))(w.T) != nil
}

// after runs a round of the leader after d, and returns the records.
func (w *world) after(d time.Duration) []*revocation.Record {
	w.Clock = w.Clock.Add(d)
	w.due = apitest.Must(w.api.advance(w.T.Context(), nil, w.due))(w.T)
	return apitest.Must(w.State.Read().Revocations(nil))(w.T)
}

func TestRevoke_Task(t *testing.T) {
	w := newWorld(t)
	token, other := w.start(stolen), w.start(sibling)
	caller, disguised := w.Resolve(token.SecretID), apitest.Must(w.login(stolen, sibling))(t)
	misnamed := apitest.Must(w.login(sibling, stolen))(t)
	plan := w.revoke(Target{Task: stolen}, revocation.Options{})
	if len(plan.Tokens) != 2 || len(plan.Services) > 0 || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], sibling) {
		t.Errorf("Revoke() = %+v, want two tokens, no service, and a warning about the false claim", plan)
	}
	for token, want := range map[*acl.Token]bool{token: false, disguised: false, other: true, misnamed: true} {
		if got := w.exists(token); got != want {
			t.Errorf("token of %s that claims %s exists = %t, want %t", token.ProvenTask, token.ClaimedTask(), got, want)
		}
	}
	if left := apitest.Must(w.State.Read().Instances(nil, tenancy.Default))(t); len(left) != 1 || left[0].Task() != sibling {
		t.Errorf("instances = %+v, want that of the other task", left)
	}
	for _, claimed := range []string{stolen, sibling, ""} {
		if _, err := w.login(strings.ToUpper(stolen), claimed); errs.KindOf(err) != errs.Denied {
			t.Errorf("login that claims %q = %v, want a denial", claimed, err)
		}
	}
	method := apitest.Must(w.State.Read().AuthMethod(nil, tenancy.Default, "m"))(t)
	concurrent := fsm.Login{Token: *token, Method: tenancy.Default, MethodIndex: method.CreateIndex}
	for _, cmd := range []fsm.Command{registration("web", stolen), concurrent} {
		if _, err := w.Raft.Propose(t.Context(), cmd); errs.KindOf(err) != errs.Denied {
			t.Errorf("%T = %v, want a denial", cmd, err)
		}
	}
	csr, _, err := ca.NewCSR(apitest.ServiceURI(tenancy.Default, "web"))
	if err == nil {
		_, err = w.Leafs().Sign(t.Context(), caller, caapi.LeafRequest{CSR: string(csr)})
	}
	if errs.KindOf(err) != errs.Denied {
		t.Errorf("Sign() = %v, want a denial", err)
	}
	w.start(sibling)
}

func TestRevoke_Spellings(t *testing.T) {
	w := newWorld(t)
	w.start(stolen)
	w.start(sibling)
	const arn = "arn:aws:ecs:us-west-2:123456789012:"
	for _, text := range []string{
		stolen[:9], strings.ToUpper(stolen), " " + stolen + "\r", arn + "task/prod/" + stolen, arn + "task/" + stolen,
		"web-" + stolen, "My_web-2-" + stolen + "-sidecar-proxy",
	} {
		if plan, err := w.api.Preview(t.Context(), w.Root, Target{Task: text}); err != nil || plan.Task != stolen || !plan.Known {
			t.Errorf("Preview(%q) = %+v, %v, want the task", text, plan, err)
		}
	}
	for target, want := range map[Target]errs.Kind{
		{Task: stolen[:8]}: errs.Invalid, {Task: "0123"}: errs.Invalid, {Task: " "}: errs.Invalid, {Task: arn + "task/prod/"}: errs.Invalid,
		{Task: stolen + "0"}: errs.Invalid, {Task: arn + "task-definition/web:1"}: errs.Invalid, {}: errs.Invalid,
		{Task: unknown}: errs.NotFound, {Task: unknown[:8]}: errs.NotFound, {Task: "web-" + unknown}: errs.NotFound,
		{Task: "web-" + stolen + ",web-" + sibling}: errs.Invalid, {Task: "web"}: errs.Invalid,
		{Service: serviceIn(tenancy.Default, "wbe")}:         errs.NotFound,
		{Service: serviceIn(w.In("default", "team"), "web")}: errs.NotFound,
		{Service: serviceIn(tenancy.Default, "*")}:           errs.Invalid,
	} {
		if _, err := w.api.Revoke(t.Context(), w.Root, target, revocation.Options{}); errs.KindOf(err) != want {
			t.Errorf("Revoke(%+v) = %v, want %v", target, err, want)
		}
	}
	if records := w.after(0); len(records) > 0 {
		t.Errorf("records = %+v, want none", records)
	}
	w.revoke(Target{Task: unknown}, revocation.Options{Force: true})
	if _, err := w.login(unknown, ""); errs.KindOf(err) != errs.Denied {
		t.Errorf("login of a task that had stopped = %v, want a denial", err)
	}
}

func TestPreview_TaskARN(t *testing.T) {
	const prefix = "arn:aws:ecs:us-west-2:123456789012:task/"
	const arn = prefix + "Prod/" + stolen
	for _, tc := range []struct{ typed, registered, want string }{
		{stolen, arn, arn},
		{arn, prefix + "other/" + stolen, arn},
		{stolen, prefix + stolen, ""},
		{stolen, prefix + "Prod/" + sibling, ""},
		{stolen, prefix + "a;b/" + stolen, ""},
	} {
		w, r := newWorld(t), registration("web", stolen)
		r.Instance.Meta["task-arn"] = tc.registered
		w.Propose(r)
		if got := apitest.Must(w.api.Preview(t.Context(), w.Root, Target{Task: tc.typed}))(t).TaskARN; got != tc.want {
			t.Errorf("TaskARN of %s, registered as %s = %q, want %q", tc.typed, tc.registered, got, tc.want)
		}
	}
}

func TestRevoke_NameOfProxy(t *testing.T) {
	for kind, want := range map[catalog.Kind]string{
		catalog.KindConnectProxy: "the service web", catalog.KindTerminatingGateway: stolen, catalog.KindMeshGateway: stolen,
	} {
		w, r, target := newWorld(t), registration("edge", stolen), Target{Service: serviceIn(tenancy.Default, "edge")}
		if r.Instance.Kind = kind; kind == catalog.KindConnectProxy {
			r.Instance.Proxy = catalog.Proxy{DestinationServiceName: "web"}
		}
		w.Propose(r)
		_, err := w.api.Revoke(t.Context(), w.Root, target, revocation.Options{})
		if errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "Force") {
			t.Errorf("Revoke(%s) = %v, want the advice to revoke %s", kind, err, want)
		}
		if got := w.revoke(target, revocation.Options{Force: true}).Kind; got != string(kind) {
			t.Errorf("Kind = %q, want %q", got, kind)
		}
	}
}

func TestRevoke_UnmarkedCertificates(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"login before the upgrade": func(w *world) {
			token := *apitest.Must(w.login(stolen, stolen))(t)
			w.Propose(fsm.TokenDelete{Scope: token.Scope, AccessorID: token.AccessorID})
			token.ProvenTask = ""
			w.Propose(fsm.TokenSet{Token: token, Create: true})
			w.Propose(registration("web", stolen))
		},
		"static token": func(w *world) { w.Propose(registration("web", stolen)) },
		"second login, and a foreign instance with its ID": func(w *world) {
			w.Propose(registration("web", stolen))
			w.Propose(registration("other", stolen))
			w.start(stolen)
		},
		"shared agent": func(w *world) {
			w.start(stolen)
			neighbor := registration("web", sibling)
			neighbor.Checks = []catalog.Check{{CheckID: catalog.SerfHealth}}
			w.Propose(neighbor)
		},
	} {
		w := newWorld(t)
		prepare(w)
		plan := w.revoke(Target{Task: stolen}, revocation.Options{})
		if records := w.after(0); !slices.Equal(plan.Services, []revocation.Service{web}) || len(records) != 2 || !records[0].Renewing() {
			t.Errorf("%s: Revoke() = %+v with %d records, want the renewal of the service too", name, plan, len(records))
		}
	}
}

func TestRevoke_SecondLogin(t *testing.T) {
	for _, tc := range []struct {
		name                                 string
		startsBeforeUpgrade, replacesService bool
		age                                  time.Duration
	}{
		{name: "after the upgrade"},
		{name: "with a certificate of older servers", startsBeforeUpgrade: true, age: 71 * time.Hour, replacesService: true},
		{name: "after those have expired", startsBeforeUpgrade: true, age: 96 * time.Hour},
	} {
		w := newWorld(t)
		if !tc.startsBeforeUpgrade {
			w.Propose(fsm.TokenUsesRecord{Now: w.Clock})
		}
		first := w.start(stolen)
		w.Propose(fsm.TokenUsesRecord{Now: w.Clock})
		w.Propose(fsm.LoginUndo{SecretID: first.SecretID})
		w.Clock = w.Clock.Add(tc.age)
		apitest.Must(w.login(stolen, stolen))(t)
		if plan := w.revoke(Target{Task: stolen}, revocation.Options{}); len(plan.Services) > 0 != tc.replacesService {
			t.Errorf("%s: Revoke() = %+v, want the service too: %t", tc.name, plan, tc.replacesService)
		}
	}
}

func TestRevoke_Leftovers(t *testing.T) {
	w := newWorld(t)
	w.start(stolen)
	w.start(sibling)
	w.Propose(registration("web", unknown))
	for _, name := range []string{"web", "other"} {
		w.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{
			Kind: configentry.KindServiceDefaults, Name: name, Scope: tenancy.Default,
			ServiceDefaults: &configentry.ServiceDefaults{Expose: configentry.Expose{Checks: true}},
		}})
	}
	for range 2 { // the second time the task has only its record
		got := w.revoke(Target{Task: stolen}, revocation.Options{}).Leftovers
		if len(got) != 2 || !strings.HasPrefix(got[0], "service-defaults of web sets Expose:") || !strings.Contains(got[1], unknown) {
			t.Errorf("Leftovers = %q, want the service-defaults of web, and the instance without a login", got)
		}
	}
}

func TestRevoke_ServiceRenewsFirst(t *testing.T) {
	w := newWorld(t)
	w.start(stolen)
	expect := func(d time.Duration, want bool) {
		t.Helper()
		if got := w.after(d)[0].Renewing(); got != want {
			t.Fatalf("Renewing() = %t, want %t", got, want)
		}
	}
	w.behind = []proxycfg.SyncStatus{{Service: "Web", Scope: tenancy.Default, State: proxycfg.Stale}}
	w.revoke(Target{Service: web}, revocation.Options{})
	expect(0, true)
	expect(revocation.RenewalTimeout/2, true)
	w.behind[0].Service = "other"
	expect(0, true)
	expect(drainTime, false)

	first := w.after(0)[0].Enforced
	w.behind[0].Service, w.Clock = "web", w.Clock.Add(-time.Hour)
	w.revoke(Target{Service: web}, revocation.Options{})
	if r := w.after(0)[0]; r.Enforced != first || r.Generation <= first {
		t.Errorf("second revocation with an earlier clock = %+v, want %d enforced and a higher generation", r, first)
	}
	w.due = nil // another leader
	expect(revocation.RenewalTimeout, true)
	expect(revocation.RenewalTimeout, false)

	w.revoke(Target{Service: web}, revocation.Options{Now: true})
	expect(0, false)
}

func TestRevoke_ExpiryAfterLoweredTTL(t *testing.T) {
	w := newWorld(t)
	shorter := caapi.CAConfig{Provider: "consul", Config: map[string]any{"LeafCertTTL": "1h"}}
	if err := w.CaConfigs().Set(t.Context(), w.Root, shorter); err != nil {
		t.Fatal(err)
	}
	w.revoke(Target{Service: web}, revocation.Options{Now: true, Force: true})
	records := w.after(72 * time.Hour)
	if left := w.after(2 * clockSkew); len(records) != 1 || len(left) > 0 {
		t.Fatalf("%d records at the expiry of the last leaf and %d later, want 1 and 0", len(records), len(left))
	}
	if got := apitest.Must(w.State.Read().LeafGeneration())(t); got != records[0].Generation {
		t.Errorf("LeafGeneration() = %d, want %d", got, records[0].Generation)
	}
}

func TestRevoke_SurvivesRestore(t *testing.T) {
	w := newWorld(t)
	token, archive := w.start(stolen), w.Archive()
	later := w.start(sibling)
	w.revoke(Target{Task: stolen}, revocation.Options{})
	snapshots, node := w.Snapshots()
	snapshots.Node = restoringNode{node, w}
	if _, err := snapshots.Restore(t.Context(), w.Root, bytes.NewReader(archive)); err != nil {
		t.Fatal(err)
	}
	if records := w.after(0); len(records) != 1 || w.exists(token) || w.exists(later) {
		t.Errorf("%d records, revoked token %t, later token %t, want 1 and neither", len(records), w.exists(token), w.exists(later))
	}
}

type restoringNode struct {
	operatorapi.SnapshotNode
	w *world
}

// Restore checks the first state that proxies can see.
func (n restoringNode) Restore(ctx context.Context, meta *raft.SnapshotMeta, content io.Reader) error {
	err := n.SnapshotNode.Restore(ctx, meta, content)
	if fsm.CheckTask(n.w.State.Read(), stolen) == nil {
		n.w.T.Error("SAFETY: the restored state lacks the revocation")
	}
	return err
}

func TestRevoke_NoServerCanSign(t *testing.T) {
	for _, tc := range []struct {
		name    string
		target  Target
		opts    revocation.Options
		warns   bool
		records int
	}{
		{"a service", Target{Service: web}, revocation.Options{}, true, 0},
		{"a service at once", Target{Service: web}, revocation.Options{Now: true}, true, 1},
		{"a service by force", Target{Service: web}, revocation.Options{Force: true}, true, 1},
		{"a task", Target{Task: stolen}, revocation.Options{}, false, 1},
		{"a task without a token, and so its service", Target{Task: sibling}, revocation.Options{}, true, 0},
	} {
		w := newWorld(t)
		w.Propose(fsm.TokenUsesRecord{Now: w.Clock.Add(-100 * time.Hour)})
		w.start(stolen)
		w.Propose(registration("web", sibling))
		w.noCA = true

		plan := apitest.Must(w.api.Preview(t.Context(), w.Root, tc.target))(t)
		if warns := plan.CannotSign != "" && slices.Contains(plan.Warnings, plan.CannotSign); warns != tc.warns {
			t.Errorf("%s: Preview() = %+v, want a warning of the CA: %t", tc.name, plan, tc.warns)
		}
		_, err := w.api.Revoke(t.Context(), w.Root, tc.target, tc.opts)
		if records := w.after(0); len(records) != tc.records || (err == nil) != (tc.records > 0) {
			t.Errorf("%s: Revoke() = %v with %d records, want %d", tc.name, err, len(records), tc.records)
		}
	}
}
