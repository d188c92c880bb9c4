package attentionapi_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestAttention_Recovery(t *testing.T) {
	w := apitest.NewWorld(t)
	write := func(verb kv.Verb, scope tenancy.Scope, value string) {
		w.Propose(fsm.KVOp{Verb: verb, Pair: kv.Pair{Key: recovery.Key, Scope: scope, Value: []byte(value)}})
	}
	check := func(when string, caller acl.Caller, partition, want string) {
		t.Helper()
		all, _, err := healthyAPI(w).Attention(apitest.Ctx, caller, partition, operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, i := range all[slices.IndexFunc(all, func(c *attentionapi.Concern) bool { return c.Kind == attentionapi.Recoveries })].Items {
			got += i.What
		}
		if !strings.HasSuffix(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: item = %q, want %q", when, got, want)
		}
	}
	const (
		record = `{"Time": "2026-03-01T13:02:03+01:00", "MissingSince": "2026-03-01T12:00:10.5Z", "From": "snapshot"}`
		want   = "from a snapshot at 2026-03-01 12:02:03 UTC. Writes since 2026-03-01 12:00:10 UTC may be missing"
	)
	other := w.In("other", "default")
	write(kv.Set, other, record)
	write(kv.Set, w.In("default", "shop"), record)
	check("the key of a tenant", w.Root, "default", "")
	check("the key of a tenant, in its partition", w.Root, other.Partition, "")

	write(kv.Set, tenancy.Default, record)
	check("operator without key:read", w.Caller(tenancy.Default, `operator = "read"`), "default", want)
	check("another partition", w.Root, other.Partition, want)
	check("no operator", w.Caller(tenancy.Default, `key_prefix "" { policy = "write" }`), "default", "")

	write(kv.Set, tenancy.Default, `{"Time": "2026-03-01T12:02:03Z", "From": "survivor"}`)
	check("without a bound", w.Root, "default", "surviving server at 2026-03-01 12:02:03 UTC. Writes before that may be missing")
	complete := `{"Time": "TIME", "From": "journal", "Complete": true}`
	write(kv.Set, tenancy.Default, strings.Replace(complete, "TIME", w.Backend.Time().Add(-time.Hour).Format(time.RFC3339), 1))
	check("complete", w.Root, "default", "No acknowledged write is missing")
	write(kv.Set, tenancy.Default, strings.Replace(complete, "TIME", w.Backend.Time().Add(-25*time.Hour).Format(time.RFC3339), 1))
	check("complete, and a day ago", w.Root, "default", "")
	for _, value := range []string{"", "text", "{}", "null", strings.Replace(record, "snapshot", "a place that the writer chose", 1)} {
		write(kv.Set, tenancy.Default, value)
		check("value "+value, w.Root, "default", "")
	}
	write(kv.Set, tenancy.Default, record)
	write(kv.Delete, tenancy.Default, "")
	check("deleted", w.Root, "default", "")
}

func TestAttention_WritesNotSaved(t *testing.T) {
	w := apitest.NewWorld(t)
	a := healthyAPI(w)
	for _, cause := range []string{"", "AccessDenied"} {
		a.Backup = func() recovery.Backup { return recovery.Backup{Enabled: true, Error: cause} }
		all, _, err := a.Attention(apitest.Ctx, w.Root, "default", operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		items := all[slices.IndexFunc(all, func(c *attentionapi.Concern) bool { return c.Kind == attentionapi.Servers })].Items
		if (len(items) == 1 && strings.Contains(items[0].What, cause)) != (cause != "") {
			t.Errorf("with the error %q the items are %+v", cause, items)
		}
	}
}
