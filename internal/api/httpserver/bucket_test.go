package httpserver_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/cluster/backup"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/inprocess"
	"github.com/lictor/lictor/internal/model/reason"
)

// bucket is that of servers whose uploads fail from the next one on if down is set, and are known to fail if known is.
type bucket struct {
	down, known bool
	waits       int
}

func (b *bucket) Await(context.Context) error {
	b.waits++
	if b.down {
		return backup.ErrNotSaved
	}
	return nil
}

func (b *bucket) AcceptsUploads(context.Context) bool { return !b.known }

func newBucketWorld(t *testing.T, change ...func(*routestest.Served)) (*routestest.World, *bucket) {
	b, own := &bucket{}, &inprocess.Transport{}
	w := routestest.NewKVWorld(t, append(change, func(a *routestest.Served) {
		a.Bucket, a.Keys.KVs.Bucket, a.Keys.Txns.Bucket, a.Keys.Own = b, b, b, own
	})...)
	own.Handler = w.API.OwnHandler()
	return w, b
}

func TestBucket_WhichRequestsWait(t *testing.T) {
	const (
		repeated = apiclient.UnsavedHeader + ": " + apiclient.Repeated
		register = `{"Node": "n1", "Address": "127.0.0.1", "Service": {"Service": "web"}}`
		check    = `{"Check": {"Verb": "set", "Check": {"Node": "n1", "CheckID": "c", "Name": "c"}}}`
		entries  = `[{"Verb": "set", "Entry": {"Kind": "service-defaults", "Name": "web"}}]`
	)
	for _, tc := range []struct {
		name, request, body, header string
		waits                       bool
	}{
		{name: "a key", request: "PUT /v1/kv/k", waits: true},
		{name: "a key of a task", request: "PUT /v1/kv/k", header: repeated, waits: true},
		{name: "a deletion that may repeat an unsaved one", request: "DELETE /v1/kv/missing", waits: true},
		{name: "a failed check-and-set", request: "PUT /v1/kv/k?cas=99"},
		{name: "a read", request: "GET /v1/kv/a/1"},
		{name: "a token", request: "PUT /v1/acl/token", body: "{}", waits: true},
		{name: "a session", request: "PUT /v1/session/create", waits: true},
		{name: "config entries", request: "PUT /v1/config-txn", body: entries, waits: true},
		{name: "their plan", request: "PUT /v1/config-txn?dry-run", body: entries},
		{name: "an operator's registration", request: "PUT /v1/catalog/register", body: register, waits: true},
		{name: "a task's registration", request: "PUT /v1/catalog/register", body: register, header: repeated},
		{name: "an operator's check", request: "PUT /v1/txn", body: "[" + check + "]", waits: true},
		{name: "a task's check", request: "PUT /v1/txn", body: "[" + check + "]", header: repeated},
		{name: "with a key", request: "PUT /v1/txn", body: "[" + check + `, {"KV": {"Verb": "set", "Key": "k"}}]`, header: repeated, waits: true},
		{name: "a read-only transaction", request: "PUT /v1/txn", body: `[{"KV": {"Verb": "get", "Key": "a/1"}}]`},
		{name: "a failed transaction", request: "PUT /v1/txn", body: `[{"KV": {"Verb": "cas", "Key": "k", "Index": 99}}]`},
	} {
		w, b := newBucketWorld(t)
		b.down = true
		method, target, _ := strings.Cut(tc.request, " ")
		headers := []string{routestest.AsManagement}
		if tc.header != "" {
			headers = append(headers, tc.header)
		}
		rec := w.Call(method, target, tc.body, headers...)

		isUnsaved := rec.Code == http.StatusServiceUnavailable && rec.Header().Get(apiclient.ReasonHeader) == string(reason.NotSaved)
		if isUnsaved != tc.waits || !isUnsaved && rec.Code != http.StatusOK && rec.Code != http.StatusConflict {
			t.Errorf("%s: %d %s, want NOT_SAVED: %t", tc.name, rec.Code, rec.Body, tc.waits)
		}
	}
}

// Older sidecars, and those of HashiCorp, do not state that they repeat their writes.
func TestBucket_TaskWithoutHeader(t *testing.T) {
	w, b := newBucketWorld(t)
	w.WithLogins()
	b.down = true
	var token struct{ SecretID string }
	w.Must("POST", "/v1/acl/login", `{"AuthMethod": "ecs", "BearerToken": "web:open sesame", "Meta": {"task": "1"}}`, &token)
	for _, step := range []struct{ method, target, body string }{
		{"PUT", "/v1/catalog/register", `{"Node": "n1", "SkipNodeUpdate": true, "Service": {"Service": "web"}}`},
		{"PUT", "/v1/catalog/deregister", `{"Node": "n1", "ServiceID": "web"}`},
		{"POST", "/v1/acl/logout", ""},
	} {
		if rec := w.Call(step.method, step.target, step.body, "X-Consul-Token: "+token.SecretID); rec.Code != http.StatusOK {
			t.Errorf("%s: %d %s", step.target, rec.Code, rec.Body)
		}
	}
}

func TestBucket_ResultStaysOutOfAuditLog(t *testing.T) {
	const secret = "55555555-0000-4000-8000-000000000000"
	var events bytes.Buffer
	log, err := audit.Open(audit.Config{
		Stdout: &events, Sinks: []audit.Sink{{Name: "out", Type: audit.TypeFile, Path: "/dev/stdout"}}, Log: slog.New(slog.DiscardHandler),
	})
	routestest.Check(t, err)
	w, b := newBucketWorld(t, func(a *routestest.Served) { a.Audit = log })
	b.down = true

	rec := w.Call("PUT", "/v1/acl/token", `{"SecretID": "`+secret+`"}`, routestest.AsManagement,
		apiclient.UnsavedHeader+": "+apiclient.WithResult)
	if rec.Code != http.StatusAccepted || !strings.Contains(rec.Body.String(), secret) ||
		!strings.HasPrefix(rec.Header().Get(apiclient.UnsavedHeader), apiclient.UnsavedText) {
		t.Errorf("the response is %d %v %s, want 202 with the token and the error", rec.Code, rec.Header(), rec.Body)
	}
	log.Close()
	if text := events.String(); strings.Contains(text, secret) || !strings.Contains(text, `"status":"202"`) {
		t.Errorf("SAFETY: the audit log is %s, want status 202 without the secret", text)
	}
}

func TestBucket_Locks(t *testing.T) {
	w, b := newBucketWorld(t)
	session := w.Session()
	acquire := func(when, wantText string, wantHeld bool) {
		t.Helper()
		rec := w.Call("PUT", "/v1/kv/a%20lock?flags=7&acquire="+session, "value", routestest.AsManagement)
		pair := w.Call("GET", "/v1/kv/a%20lock", "", routestest.AsManagement).Body.String()
		if !strings.HasPrefix(rec.Body.String(), wantText) || strings.Contains(pair, session) != wantHeld {
			t.Errorf("SAFETY: %s the response is %q and the key %s; want %q, and held: %t", when, rec.Body, pair, wantText, wantHeld)
		}
	}
	const refused = "the lock was not acquired"

	b.down, b.known, b.waits = true, true, 0
	acquire("during an outage", refused, false)
	rec := w.Call("PUT", "/v1/txn", `[{"KV": {"Verb": "lock", "Key": "k", "Session": "`+session+`"}}]`, routestest.AsManagement)
	if !strings.HasPrefix(rec.Body.String(), refused) || b.waits > 0 {
		t.Errorf("SAFETY: a transaction gets %q, and %d writes were proposed", rec.Body, b.waits)
	}

	b.known = false
	acquire("at the start of an outage", refused, false)
	b.down = false
	acquire("after it", "true", true)
	b.down, b.known = true, true
	acquire("for the holder during an outage", apiclient.UnsavedText, true)
}
