package httpserver

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestListener_ConnectionsPerAddress(t *testing.T) {
	l := &Listener{open: limit.Quota{PerSource: 1}}
	if !l.open.Acquire("192.0.2.1", 1) || l.open.Acquire("192.0.2.1", 1) || !l.open.Acquire("192.0.2.2", 1) {
		t.Fatal("the limit is not per address")
	}
	l.open.Release("192.0.2.1", 1)
	l.open.Release("192.0.2.2", 1)
	if n := l.open.InUse(); n != 0 {
		t.Fatalf("left over: %d", n)
	}
}

func TestReplayBody_Rewind(t *testing.T) {
	b := &replayBody{ReadCloser: io.NopCloser(strings.NewReader("one two"))}
	part := make([]byte, 3)
	if _, err := io.ReadFull(b, part); err != nil || string(part) != "one" {
		t.Fatalf("%q, %v", part, err)
	}
	for range 2 {
		b.rewind()
		if all, err := io.ReadAll(b); err != nil || string(all) != "one two" {
			t.Errorf("%q, %v", all, err)
		}
	}
}

func TestRequest_ScopeOfTheToken(t *testing.T) {
	r := &Request{Caller: acl.Caller{Token: &acl.Token{Scope: tenancy.Scope{Partition: "p", Namespace: "n"}}}}
	for _, c := range []struct {
		name        string
		given, want tenancy.Scope
	}{
		{"all of it", tenancy.Scope{}, tenancy.Scope{Partition: "p", Namespace: "n"}},
		{"the partition", tenancy.Scope{Namespace: "m"}, tenancy.Scope{Partition: "p", Namespace: "m"}},
		{"the namespace in the same partition", tenancy.Scope{Partition: "P"}, tenancy.Scope{Partition: "p", Namespace: "n"}},
		{"nothing in another partition", tenancy.Scope{Partition: "q"}, tenancy.Scope{Partition: "q"}},
	} {
		if got := r.inherit(c.given); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestStreamWriter_SameAsEncodingJSON(t *testing.T) {
	type named struct{ Name string }
	list := make([]named, 20_000)
	for i := range list {
		list[i].Name = fmt.Sprint("<", i, ">")
	}
	compact, err := json.Marshal(list)
	if err != nil {
		t.Fatal(err)
	}
	indented, err := json.MarshalIndent(list, "", "    ")
	if err != nil {
		t.Fatal(err)
	}
	api := &API{Log: slog.New(slog.DiscardHandler)}
	for target, want := range map[string]string{"/": string(compact), "/?pretty": string(indented) + "\n"} {
		rec := httptest.NewRecorder()
		req := httptest.NewRequest("GET", target, nil)
		api.writeResponse(rec, &Request{Request: req, Query: req.URL.Query()}, WithStatus{http.StatusAccepted, list})
		if got := rec.Body.String(); rec.Code != http.StatusAccepted || got != want {
			t.Errorf("%s: %d, %d bytes, want %d", target, rec.Code, len(got), len(want))
		}
	}
}

// broken fails to encode.
type broken struct{}

func (broken) MarshalJSON() ([]byte, error) { return nil, errors.New("broken") }

func TestStreamWriter_EncodingError(t *testing.T) {
	api := &API{Log: slog.New(slog.DiscardHandler)}
	response := func(list []any) (code int, cut any) {
		rec := httptest.NewRecorder()
		defer func() { code, cut = rec.Code, recover() }()
		req := httptest.NewRequest("GET", "/", nil)
		api.writeResponse(rec, &Request{Request: req}, list)
		return
	}
	if code, cut := response([]any{"short", broken{}}); code != http.StatusInternalServerError || cut != nil {
		t.Errorf("short: %d, %v", code, cut)
	}
	if _, cut := response([]any{strings.Repeat("long", flushBytes), broken{}}); cut != http.ErrAbortHandler {
		t.Errorf("long: %v", cut)
	}
}

// anyJSON returns a random value.
func anyJSON(r *rand.Rand, depth int) any {
	switch n := r.IntN(6); {
	case depth == 0 || n < 2:
		return []any{nil, true, 1.5, "", `a "b" \ {[,:]} \\`, "\n"}[r.IntN(6)]
	case n < 4:
		list := make([]any, r.IntN(4))
		for i := range list {
			list[i] = anyJSON(r, depth-1)
		}
		return list
	}
	object := map[string]any{}
	for range r.IntN(4) {
		object[[]string{"a", "}", `"`, "b:"}[r.IntN(4)]] = anyJSON(r, depth-1)
	}
	return object
}

func TestIndenter_SameAsEncodingJSON(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		v := anyJSON(r, 5)
		want, err := json.MarshalIndent(v, "", "    ")
		if err != nil {
			t.Fatal(err)
		}
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		out := &indenter{w: &got}
		cut := r.IntN(len(text) + 1)
		_, _ = out.Write(text[:cut])
		_, _ = out.Write(text[cut:])
		if got.String() != string(want) {
			t.Fatalf("%s becomes\n%s\nwant\n%s", text, &got, want)
		}
	}
}
