//go:build linux

package harness

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// switchInterval is no multiple of the intervals in tests, so that the switches meet all their steps.
const switchInterval = 7 * time.Second

// followReuseVariable keeps reuse_connections in proxy-defaults as LICTOR_TEST_REUSE says, also if the test replaces that entry.
func (s *System) followReuseVariable(t testing.TB) {
	t.Helper()
	mode := os.Getenv("LICTOR_TEST_REUSE")
	if mode == "" {
		return
	}
	if mode != "off" && mode != "switched" {
		t.Fatalf("LICTOR_TEST_REUSE is %q, want off or switched", mode)
	}
	s.TurnOffReuse(t)

	var following sync.WaitGroup
	t.Cleanup(following.Wait)
	following.Go(func() {
		began := time.Now()
		for tick := time.Tick(time.Second); t.Context().Err() == nil; <-tick {
			on := mode == "switched" && time.Since(began)/switchInterval%2 == 1
			_ = s.setReuse(t.Context(), on) // fails while a test has stopped the servers
		}
	})
}

// TurnOffReuse sets reuse_connections to false in proxy-defaults, until that entry is replaced.
func (s *System) TurnOffReuse(t testing.TB) {
	t.Helper()
	Await(t, "reuse_connections is false", func() error { return s.setReuse(t.Context(), false) })
}

// proxyDefaults has the field that the published client lacks.
type proxyDefaults struct {
	api.ProxyConfigEntry
	Names json.RawMessage `json:",omitempty"`
}

func (s *System) setReuse(ctx context.Context, on bool) error {
	entry := proxyDefaults{ProxyConfigEntry: api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal}}
	_, err := s.API.Raw().Query("/v1/config/proxy-defaults/global", &entry, new(api.QueryOptions).WithContext(ctx))
	if status, _ := errors.AsType[api.StatusError](err); err != nil && status.Code != http.StatusNotFound {
		return err
	}
	if entry.Config[envoyconfig.ReuseKey] == on {
		return nil
	}

	if entry.Config == nil {
		entry.Config = object{}
	}
	entry.Config[envoyconfig.ReuseKey] = on
	written, _, err := s.API.ConfigEntries().CAS(&entry, entry.ModifyIndex, new(api.WriteOptions).WithContext(ctx))
	if err == nil && !written {
		return errors.New("proxy-defaults has changed meanwhile")
	}
	return err
}
