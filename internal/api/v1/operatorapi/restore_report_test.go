package operatorapi_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/operatorapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Each way to take access away is due for the bucket, and is named by the restore that undoes it.
func TestAccessRemoval_BackupAndRestore(t *testing.T) {
	const role = "arn:aws:iam::123456789012:role/Ops"
	setPeople := func(w *apitest.World, grants map[string]any) {
		config := map[string]any{"People": map[string]any{"module": grants}}
		w.Propose(fsm.AuthMethodSet{Method: authmethod.Method{Name: "people", Type: "aws-iam", Scope: tenancy.Default, Config: config}})
	}
	setIntention := func(w *apitest.World, from, to string, action configentry.Action) {
		w.Propose(fsm.IntentionSet{
			Destination: configentry.Service{Name: to, Scope: tenancy.Default},
			Source:      configentry.Source{Name: from, Partition: "default", Namespace: "default", Action: action},
		})
	}
	setIAM := func(w *apitest.World, denied bool) {
		w.Propose(fsm.IAMEntitySet{Entity: authmethod.IAMEntity{Key: "web", Denied: denied, Time: time.Unix(int64(w.Raft.Index), 0)}})
	}
	var static, task *acl.Token
	for _, tc := range []struct {
		change func(*apitest.World)
		want   string
	}{
		{func(w *apitest.World) { w.Token(tenancy.Default, acl.Token{}) }, ""},
		{func(w *apitest.World) { setIAM(w, false) }, ""},
		{func(w *apitest.World) { setIAM(w, true) }, ""},
		{func(w *apitest.World) { w.Propose(fsm.LoginUndo{SecretID: task.SecretID}) }, "service login-web are valid again: 1"},
		{func(w *apitest.World) {
			w.Propose(fsm.TokenDelete{Scope: tenancy.Default, AccessorID: static.AccessorID})
		}, `("CI") is valid`},
		{func(w *apitest.World) { w.Propose(fsm.AuthMethodDelete{Scope: tenancy.Default, Name: "people"}) }, role + " as lictor-admin"},
		{func(w *apitest.World) { setIntention(w, "web", "*", configentry.Deny) }, "web => * (allow) applies again"},
		{func(w *apitest.World) { setIntention(w, "*", "db", configentry.Deny) }, "* => db (deny) is removed"},
		{func(w *apitest.World) { setIntention(w, "api", "db", configentry.Allow) }, ""},
	} {
		w := apitest.NewWorld(t)
		static = w.Token(tenancy.Default, acl.Token{Description: "CI"})
		task = w.Login(t)
		setPeople(w, map[string]any{role: []any{"lictor-admin"}})
		setIntention(w, "web", "*", configentry.Allow)
		setIAM(w, false)
		archive := w.Archive()
		tc.change(w)

		e, node := w.Snapshots()
		planned := apitest.Must(e.Plan(t.Context(), w.Root, bytes.NewReader(archive)))(t).Admitted
		got := apitest.Must(e.Restore(t.Context(), w.Root, bytes.NewReader(archive)))(t).Admitted
		if !strings.Contains(strings.Join(got, "\n"), tc.want) || tc.want == "" && len(got) > 0 {
			t.Errorf("Restore() = %q, want %q", got, tc.want)
		}
		if !slices.Equal(planned, got) || node.Restores != 1 {
			t.Errorf("Plan() = %q with %d restores, want %q with 1", planned, node.Restores, got)
		}
	}
}

func TestRestore_NamesTokensOfTasks(t *testing.T) {
	w := apitest.NewWorld(t)
	token := w.Login(t)
	archive := w.Archive()
	w.Propose(fsm.TokenDelete{Scope: token.Scope, AccessorID: token.AccessorID})

	e, _ := w.Snapshots()
	got := apitest.Must(e.Plan(t.Context(), w.Root, bytes.NewReader(archive)))(t).Admitted
	if want := "tokens of ended logins of service login-web are valid again: 1 (" + token.AccessorID + ")"; !slices.Contains(got, want) {
		t.Errorf("Plan() = %q, want %q", got, want)
	}
}

func TestRestore_AfterRotation(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	archive := w.Archive()
	rotated := apitest.Must(w.State.Read().CAState(nil))(t)
	rotated.Roots[0].ID = "new"
	tx := w.State.Write(w.Raft.Index)
	if err := tx.PutCAState(rotated); err != nil {
		t.Fatal(err)
	}
	tx.Commit()

	e, _ := w.Snapshots()
	report := apitest.Must(e.Restore(t.Context(), w.Root, bytes.NewReader(archive)))(t)
	roots := apitest.Must(w.State.Read().CARoots(nil))(t)
	if len(roots) != 1 || roots[0].ID != "new" || len(report.Kept) != 1 {
		t.Errorf("SAFETY: Restore() = %+v with %d roots, want only the new root, and a note", report, len(roots))
	}
}

// deposedNode loses its leadership during a restore.
type deposedNode struct{ operatorapi.SnapshotNode }

func (deposedNode) Restore(context.Context, *raft.SnapshotMeta, io.Reader) error {
	return raftnode.ErrLeadershipLost
}

func TestRestore_Unconfirmed(t *testing.T) {
	w := apitest.NewWorld(t)
	token := w.Token(tenancy.Default, acl.Token{})
	archive := w.Archive()
	w.Propose(fsm.TokenDelete{Scope: tenancy.Default, AccessorID: token.AccessorID})
	e, _ := w.Snapshots()
	e.Node = deposedNode{}
	report, err := e.Restore(t.Context(), w.Root, bytes.NewReader(archive))
	if report == nil || !errors.Is(err, raftnode.ErrLeadershipLost) || !strings.Contains(err.Error(), token.AccessorID) {
		t.Errorf("Restore() = %v, %v, want a report, and the token in the error", report, err)
	}
}

func TestRestore_NamesLostJWTRequirements(t *testing.T) {
	const (
		jwt   = `"JWT":{"Providers":[{"Name":"p"}]}`
		api   = `{"Kind":"service-intentions","Name":"api",`
		web   = `"Sources":[{"Name":"web","Action":"allow"}]}`
		rules = `"Sources":[{"Name":"web","Permissions":[{"Action":"allow","HTTP":{"PathPrefix":"/"}`
		edge  = `{"Kind":"api-gateway","Name":"edge","Listeners":[{"Name":"l","Port":80,"Protocol":"http"`
		route = `{"Kind":"http-route","Name":"r","Rules":[{"Filters":{`
	)
	for _, tc := range []struct{ saved, current, want string }{
		{api + web, api + jwt + "," + web, "the JWT requirement of service-intentions api is removed"},
		{"", api + jwt + "}", "the JWT requirement of service-intentions api is removed"},
		{api + `"JWT":{"Providers":[{"Name":"*"}]},` + web, api + jwt + "," + web, "api has its earlier providers and claims"},
		{api + rules + "}]}]}", api + rules + "," + jwt + "}]}]}", "api (permission 1 of web) is removed"},
		{edge + "}]}", edge + `,"Default":{` + jwt + "}}]}", "edge (Default of listener l) is removed"},
		{route + "}}]}", route + jwt + "}}]}", "r (rule 1) is removed"},
		{api + web, `{"Kind":"service-intentions","Name":"*",` + jwt + "," + web, "web => api (allow) needs no JWT, and overrides web => *"},
		{api + jwt + "," + web, api + jwt + "," + web, ""},
	} {
		w := apitest.NewWorld(t)
		change := func(text string, write func(*state.Tx, *configentry.Entry) error) {
			if text == "" {
				return
			}
			e := apitest.Must(configentry.DecodeJSON([]byte(text)))(t)
			e.Scope = tenancy.Default
			if err := e.Normalize(); err != nil {
				t.Fatal(err)
			}
			w.Raft.Index++
			tx := w.State.Write(w.Raft.Index)
			if err := write(tx, e); err != nil {
				t.Fatal(err)
			}
			tx.Commit()
		}
		put := func(tx *state.Tx, e *configentry.Entry) error { return tx.PutConfigEntry(*e) }
		w.MeshRoot()
		change(tc.saved, put)
		archive := w.Archive()
		change(tc.saved, func(tx *state.Tx, e *configentry.Entry) error { return tx.DeleteConfigEntry(e.Kind, e.Scope, e.Name) })
		change(tc.current, put)

		e, _ := w.Snapshots()
		got := strings.Join(apitest.Must(e.Plan(t.Context(), w.Root, bytes.NewReader(archive)))(t).Admitted, "\n")
		if !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("Plan() from %s to %s = %q, want %q", tc.current, tc.saved, got, tc.want)
		}
	}
}
