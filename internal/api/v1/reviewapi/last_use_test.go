package reviewapi

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func newRecorder(t *testing.T) (*apitest.World, *Recorder) {
	w := apitest.NewWorld(t)
	w.Clock = w.Clock.Truncate(day).Add(day + time.Minute)
	r := &Recorder{Backend: w.Backend}
	r.Send, w.Resolver.Used = r.Record, r.Note
	return w, r
}

func TestRecorder_OneWriteADay(t *testing.T) {
	w, r := newRecorder(t)
	writes := 0
	r.Send = func(ctx context.Context, uses []state.TokenUse) error { writes++; return r.Record(ctx, uses) }
	atServer, atAgent := w.Token(tenancy.Default, acl.Token{}), w.Token(w.In("east", "shop"), acl.Token{})
	idle, end := w.Token(tenancy.Default, acl.Token{}), w.Clock.Add(20*day)
	short := acl.Token{AccessorID: "short", SecretID: "secret", Scope: tenancy.Default, CreateTime: w.Clock, ExpirationTime: &end}
	w.Propose(fsm.TokenSet{Token: short, Create: true})
	ws, lastDay := memdb.NewWatchSet(), w.Clock.Add(9*day)
	apitest.Must(w.Resolver.Refresh(w.State.Read(), ws, w.Resolve(atServer.SecretID)))(t)
	for range 10 * 24 {
		w.Resolve(atServer.SecretID)
		w.Resolve(short.SecretID)
		apitest.Must(w.Resolver.Describe(t.Context(), operation.ResolveRequest{Secret: atAgent.SecretID}))(t)
		if err := r.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.Clock = w.Clock.Add(time.Hour)
	}
	if writes != 10 || len(r.recent()) > 0 {
		t.Errorf("%d writes in 10 days and %v in memory, want 10 and nothing", writes, r.recent())
	}
	for changed := range ws {
		select {
		case <-changed:
			t.Error("a use has woken a watcher of the token")
		default:
		}
	}
	w.Restore()
	for token, want := range map[*acl.Token]time.Time{atServer: lastDay, atAgent: lastDay, idle: {}, &short: {}} {
		if got := apitest.Must(w.State.Read().LastUse(token.AccessorID))(t); !got.Equal(want) {
			t.Errorf("LastUse(%s) after a restore = %v, want %v", token.AccessorID, got, want)
		}
	}
}

func TestRecorder_RetriesAndPrunes(t *testing.T) {
	w, r := newRecorder(t)
	token := w.Token(tenancy.Default, acl.Token{})
	w.Clock = w.Clock.Add(2 * day)
	w.Resolve(token.SecretID)
	r.Send = func(context.Context, []state.TokenUse) error { return io.ErrUnexpectedEOF }
	if err := r.Flush(t.Context()); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatalf("Flush() = %v, want %v", err, io.ErrUnexpectedEOF)
	}
	r.Send = r.Record
	err := r.Flush(t.Context())
	if got := apitest.Must(w.State.Read().LastUse(token.AccessorID))(t); err != nil || !got.Equal(w.Clock) {
		t.Errorf("LastUse() after the retry = %v, %v, want %v", got, err, w.Clock)
	}
	w.Propose(fsm.TokenDelete{Scope: token.Scope, AccessorID: token.AccessorID})
	w.Propose(fsm.TokenUsesRecord{})
	if got := apitest.Must(w.State.Read().LastUse(token.AccessorID))(t); !got.IsZero() {
		t.Errorf("LastUse() of a deleted token = %v, want none", got)
	}
}
