package operatorapi_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/snapshot"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestRestore_AllTables(t *testing.T) {
	old := apitest.NewWorld(t)
	team := old.In("east", "team")
	old.Token(team, acl.Token{Policies: []acl.Link{{ID: old.Policy(team, "p", `acl = "read"`).ID}}})
	old.Login(t)
	w := apitest.NewWorld(t)
	w.Policy(tenancy.Default, "lost", "")
	e, node := w.Snapshots()
	if _, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(old.Archive())); err != nil {
		t.Fatal(err)
	}
	stamp := w.State.Read().LastRestore()
	tx := old.State.Write(stamp.Index)
	if err := tx.SetRestored(stamp.Time); err != nil {
		t.Fatal(err)
	}
	tx.Commit()
	if node.Restores != 1 || !bytes.Equal(w.Content(), old.Content()) {
		t.Error("the tables differ")
	}
	_, err := w.Resolver.Resolve(apitest.Ctx, w.Root.Token.SecretID)
	apitest.WantError(t, err, errs.Denied, acl.ErrNotFound.Error())
	caller, err := w.Resolver.Resolve(apitest.Ctx, old.Root.Token.SecretID)
	if err != nil || !caller.Allowed(tenancy.Default, acl.ACLWrite, "") {
		t.Errorf("the tokens of the snapshot do not count: %v", err)
	}
	if entries, err := os.ReadDir(e.TempDir); err != nil || len(entries) > 0 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
}

// A restored row may have the same name and index as the old one.
func TestRestore_AuthMethodCache(t *testing.T) {
	with := func(trusted string) *apitest.World {
		w := apitest.NewWorld(t)
		w.Login(t)
		apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Config: map[string]any{"Trusted": trusted}, Scope: tenancy.Default}, nil))(t)
		return w
	}
	w, other := with("a"), with("b")
	login := func() {
		t.Helper()
		apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web"}))(t)
	}
	login()
	login()
	e, _ := w.Snapshots()
	w.Kind.Config = nil
	if _, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(other.Archive())); err != nil {
		t.Fatal(err)
	}
	login()
	if w.Kind.Config["Trusted"] != "b" {
		t.Errorf("a login is verified by another configuration than %v", w.Kind.Config)
	}
}

func TestRestore_InvalidArchive(t *testing.T) {
	w := apitest.NewWorld(t)
	good := w.Archive()
	w.Policy(tenancy.Default, "since", "")
	before := w.Content()
	e, node := w.Snapshots()
	packed := func(content []byte) []byte {
		var b bytes.Buffer
		if err := snapshot.Write(&b, &raft.SnapshotMeta{Version: 1, Size: int64(len(content))}, bytes.NewReader(content)); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 0xff
		if _, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(bad)); errs.KindOf(err) != errs.Invalid {
			t.Fatalf("byte %d of %d altered: %v", i, len(good), err)
		}
	}
	for name, bad := range map[string][]byte{
		"nothing": nil, "half of it": good[:len(good)/2], "all but the last byte": good[:len(good)-1], "more than it": append(bytes.Clone(good), 0),
		"no rows": packed(nil), "other rows": packed([]byte("a state of another program")), "half of the rows": packed(before[:len(before)/2]),
	} {
		if _, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(bad)); errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	if node.Restores > 0 || !bytes.Equal(w.Content(), before) {
		t.Error("something changed")
	}
}

func TestSnapshot_Permissions(t *testing.T) {
	w := apitest.NewWorld(t)
	archive := w.Archive()
	e, node := w.Snapshots()
	team := w.In("default", "team")
	for _, tc := range []struct {
		name, text string
		caller     acl.Caller
	}{
		{"everybody may not", "Permission denied: anonymous token lacks permission 'acl:write'", w.Resolve("")},
		{"an operator may not", "lacks permission 'acl:write'", w.Caller(tenancy.Default, `operator = "write" key_prefix "" { policy = "write" }`)},
		{"who reads ACLs may not", "lacks permission 'acl:write'", w.Caller(tenancy.Default, `acl = "read"`)},
		{"who writes those of another namespace may not", "lacks permission 'acl:write'", w.Caller(team, `acl = "write"`)},
		{"who writes ACLs may", "", w.Caller(tenancy.Default, `acl = "write"`)},
	} {
		_, _, saving := e.Save(apitest.Ctx, tc.caller, operation.Read{})
		_, restoring := e.Restore(apitest.Ctx, tc.caller, bytes.NewReader(archive))
		for _, err := range []error{saving, restoring} {
			if tc.text == "" && err != nil || tc.text != "" && (errs.KindOf(err) != errs.Denied || !strings.Contains(err.Error(), tc.text)) {
				t.Errorf("%s: %v", tc.name, err)
			}
		}
	}
	if node.Restores != 1 {
		t.Errorf("%d restores", node.Restores)
	}
}

func TestSnapshot_DefaultPolicyAllow(t *testing.T) {
	w := apitest.NewWorld(t)
	w.Resolver.DefaultPolicyAllow = true
	e, _ := w.Snapshots()
	if _, _, err := e.Save(apitest.Ctx, w.Resolve(""), operation.Read{}); errs.KindOf(err) != errs.Denied {
		t.Errorf("got %v", err)
	}
}

// during calls do on its first read.
type during struct {
	io.Reader
	do func()
}

func (d *during) Read(p []byte) (int, error) {
	if d.do != nil {
		d.do()
		d.do = nil
	}
	return d.Reader.Read(p)
}

func TestRestore_TokenDeletedDuringUpload(t *testing.T) {
	w := apitest.NewWorld(t)
	archive := w.Archive()
	e, node := w.Snapshots()
	caller := w.Caller(tenancy.Default, `acl = "write"`)
	_, err := e.Restore(apitest.Ctx, caller, &during{bytes.NewReader(archive), func() {
		w.Propose(fsm.TokenDelete{Scope: tenancy.Default, AccessorID: caller.AccessorID})
	}})
	apitest.WantError(t, err, errs.Denied, acl.ErrNotFound.Error())
	if node.Restores > 0 {
		t.Error("restored")
	}
}

func TestRestore_Concurrent(t *testing.T) {
	w := apitest.NewWorld(t)
	archive := w.Archive()
	e, _ := w.Snapshots()
	_, err := e.Restore(apitest.Ctx, w.Root, &during{bytes.NewReader(archive), func() {
		_, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(archive))
		apitest.WantError(t, err, errs.Conflict, "another snapshot is being restored")
	}})
	if err != nil {
		t.Error(err)
	}
	if _, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(archive)); err != nil {
		t.Errorf("the next one: %v", err)
	}
}

func TestRestore_ClientDisconnects(t *testing.T) {
	w := apitest.NewWorld(t)
	archive := w.Archive()
	e, node := w.Snapshots()
	gone, cancel := context.WithCancel(apitest.Ctx)
	if _, err := e.Restore(gone, w.Root, &during{bytes.NewReader(archive), cancel}); err != nil || node.Restores != 1 {
		t.Errorf("%v, %d restores", err, node.Restores)
	}
}

func TestSnapshot_NoTempDir(t *testing.T) {
	w := apitest.NewWorld(t)
	archive := w.Archive()
	e, node := w.Snapshots()
	e.TempDir = "/nosuch"
	_, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(archive))
	if err == nil || errs.KindOf(err) != errs.Internal || node.Restores > 0 {
		t.Errorf("got %v", err)
	}
}

// A server of an older release could not read the snapshot, and not start any more.
func TestRestore_OlderServer(t *testing.T) {
	old := apitest.NewWorld(t)
	plain := old.Archive()
	if _, err := old.Raft.Propose(apitest.Ctx, fsm.FormatRaise{Version: fsm.FormatVersion()}); err != nil {
		t.Fatal(err)
	}
	w := apitest.NewWorld(t)
	w.CheckFormatVersion = func(uint64) error { return fsm.ErrOldServers }
	e, node := w.Snapshots()
	if _, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(old.Archive())); !errors.Is(err, fsm.ErrOldServers) || node.Restores != 0 {
		t.Errorf("with a format in use: %v, restored %d times", err, node.Restores)
	}
	if _, err := e.Restore(apitest.Ctx, w.Root, bytes.NewReader(plain)); err != nil || node.Restores != 1 {
		t.Errorf("without one: %v", err)
	}
}
