package operatorapi_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/lib/snapshot"
	"github.com/lictor/lictor/internal/lib/telemetry"
)

func TestSnapshot_PublishedClient(t *testing.T) {
	w := routestest.NewWorld(t)
	c := w.Client(routestest.Management)
	_, _, err := c.ACL().PolicyCreate(&api.ACLPolicy{Name: "before"}, nil)
	routestest.Check(t, err)
	saved, meta, err := c.Snapshot().Save(nil)
	routestest.Check(t, err)
	archive, err := io.ReadAll(saved)
	routestest.Check(t, errors.Join(err, saved.Close()))
	if meta.LastIndex != 99 || !meta.KnownLeader {
		t.Errorf("%+v", meta)
	}
	if about, err := snapshot.Read(bytes.NewReader(archive), io.Discard); err != nil || about.Index != 99 {
		t.Errorf("%+v, %v", about, err)
	}
	_, _, err = c.ACL().PolicyCreate(&api.ACLPolicy{Name: "after"}, nil)
	routestest.Check(t, err)
	routestest.Check(t, c.Snapshot().Restore(nil, bytes.NewReader(archive)))
	policies, _, err := c.ACL().PolicyList(nil)
	routestest.Check(t, err)
	for _, p := range policies {
		if p.Name == "after" {
			t.Error("it is as if nothing was restored")
		}
	}
	for i, change := range map[int]byte{10: 0xff, len(archive) / 2: 0xff, len(archive) - 1: 0xff} {
		bad := bytes.Clone(archive)
		bad[i] ^= change
		if err := c.Snapshot().Restore(nil, bytes.NewReader(bad)); err == nil || !strings.Contains(err.Error(), "response code: 400") {
			t.Errorf("byte %d altered: %v", i, err)
		}
	}
	routestest.WantError(t, c.Snapshot().Restore(nil, bytes.NewReader(archive[:len(archive)/2])), "400 (failed to decompress snapshot: unexpected EOF)")
	routestest.WantError(t, c.Snapshot().Restore(nil, strings.NewReader("")), "400 (failed to decompress snapshot: unexpected EOF)")
	ofConsul, err := os.ReadFile("../../../lib/snapshot/testdata/consul.snap")
	routestest.Check(t, err)
	routestest.WantError(t, c.Snapshot().Restore(nil, bytes.NewReader(ofConsul)), "400 (this is a Consul snapshot, ")
	if w.Saved.Restored != 1 {
		t.Errorf("restored %d times", w.Saved.Restored)
	}
}

func TestSnapshot_Headers(t *testing.T) {
	rec := routestest.NewWorld(t).Call("GET", "/v1/snapshot?stale", "", routestest.AsManagement)
	h := rec.Header()
	if rec.Code != 200 || h.Get("Content-Type") != "application/x-gzip" || h.Get("Content-Encoding") != "" ||
		h.Get("X-Consul-Index") != "99" || h.Get("X-Consul-Knownleader") != "true" || h.Get("X-Consul-Lastcontact") != "0" {
		t.Errorf("%d %v", rec.Code, h)
	}
}

func TestSnapshot_Truncated(t *testing.T) {
	now := time.Now()
	metrics := telemetry.New(telemetry.Config{Now: func() time.Time { return now }})
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Metrics = metrics })
	w.Saved.Tail = os.ErrClosed
	srv := httptest.NewServer(w.Handler)
	req, err := http.NewRequest(http.MethodGet, srv.URL+"/v1/snapshot?token="+routestest.Management, nil)
	routestest.Check(t, err)
	resp, err := http.DefaultClient.Do(req)
	if err == nil {
		_, err = io.ReadAll(resp.Body)
		_ = resp.Body.Close()
	}
	if err == nil {
		t.Error("the client has seen nothing")
	}
	srv.Close()
	if !strings.Contains(w.Log.String(), "a snapshot download was interrupted") {
		t.Errorf("logged %s", w.Log)
	}
	if got := fmt.Sprint(metrics.Summary()); !strings.Contains(got, "outcome:aborted") || strings.Contains(got, "outcome:ok") {
		t.Errorf("the metrics are %s, want only the outcome aborted: LictorNoRecentBackup counts ok as a backup", got)
	}
}
