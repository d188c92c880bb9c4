//go:build ci || release

package integration

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestReload_Settings(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	cfg.Ports.DNS = freePort(t)
	cfg.ACL.Tokens.DNS = management
	cfg.DNS.Config = dnsserver.Config{AllowStale: true, MaxStale: time.Hour, ServiceTTL: map[string]time.Duration{"*": time.Second}}
	cfg.Fixed = map[string]config.Setting{
		"datacenter": {Value: "dc1", Explicit: true}, "primary_datacenter": {Value: "dc1"}, "ports.http": {Value: 1}, "domain": {Value: "consul", Explicit: true},
	}
	next := cfg
	next.DNS.ServiceTTL = map[string]time.Duration{"*": time.Minute}
	next.DiscardCheckOutput = true
	entry, err := configentry.DecodeJSON([]byte(`{"Kind":"service-defaults","Name":"web","Protocol":"http"}`))
	if err != nil {
		t.Fatal(err)
	}
	entry.Scope = tenancy.Default
	if err := entry.Normalize(); err != nil {
		t.Fatal(err)
	}
	next.BootstrapEntries = []configentry.Entry{*entry}
	next.Fixed = map[string]config.Setting{
		"datacenter": {Value: "dc2", Explicit: true}, "primary_datacenter": {Value: "dc2"}, "ports.http": {Value: 2, Explicit: true},
		"domain": {Value: "consul", Explicit: true}, "audit.sink[a].path": {Value: "a.log", Explicit: true},
	}
	r := start(t, cfg, func() (config.Config, error) { return next, nil })
	must(t, cfg, http.MethodPut, "/v1/agent/service/register", `{"Name":"web","Address":"10.0.0.1","Check":{"CheckID":"alive","TTL":"1h","Status":"passing"}}`)
	ttl := func() uint32 {
		q := new(mdns.Msg).SetQuestion("web.service.consul.", mdns.TypeA)
		answer, _, err := new(mdns.Client).Exchange(q, fmt.Sprintf("127.0.0.1:%d", cfg.Ports.DNS))
		if err != nil || len(answer.Answer) == 0 {
			return 0
		}
		return answer.Answer[0].Header().Ttl
	}
	testkit.Eventually(t, "a DNS response", func() bool { return ttl() == 1 })

	if got := must(t, cfg, http.MethodPut, "/v1/agent/reload", ""); strings.TrimSpace(got) != `{"NeedRestart":["audit.sink[a].path","datacenter","ports.http"]}` {
		t.Errorf("the reload answers %q", got)
	}
	if warning := `settings="audit.sink[a].path, datacenter, ports.http"`; strings.Count(r.log.String(), warning) != 1 {
		t.Errorf("not one warning with %s in\n%s", warning, r.log)
	}
	testkit.Eventually(t, "the TTL is a minute", func() bool { return ttl() == 60 })
	must(t, cfg, http.MethodPut, "/v1/agent/check/update/alive", `{"Status":"passing","Output":"secret output"}`)
	if checks := must(t, cfg, http.MethodGet, "/v1/agent/checks", ""); strings.Contains(checks, "secret output") {
		t.Errorf("output is kept: %s", checks)
	}
	testkit.Eventually(t, "the config entry", func() bool {
		status, _ := call(t, cfg, http.MethodGet, "/v1/config/service-defaults/web", "")
		return status == http.StatusOK
	})

	next = cfg
	if got := must(t, cfg, http.MethodPut, "/v1/agent/reload", ""); got != "" {
		t.Errorf("a reload without changes answers %q", got)
	}
}

func TestReload_DiscardUnchangedOutput(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	var discard atomic.Bool
	start(t, cfg, func() (config.Config, error) {
		next := cfg
		next.DiscardCheckOutput = discard.Load()
		return next, nil
	})
	must(t, cfg, http.MethodPut, "/v1/agent/check/register", `{"Name":"alive","TTL":"1h"}`)
	must(t, cfg, http.MethodPut, "/v1/agent/check/update/alive", `{"Status":"passing","Output":"constant output"}`)
	for _, discarded := range []bool{false, true, false} {
		discard.Store(discarded)
		must(t, cfg, http.MethodPut, "/v1/agent/reload", "")
		for _, path := range []string{"/v1/agent/checks", "/v1/health/state/passing"} {
			testkit.Eventually(t, fmt.Sprintf("%s has the check, discarded = %t", path, discarded), func() bool {
				got := must(t, cfg, http.MethodGet, path, "")
				return strings.Contains(got, `"CheckID":"alive"`) && strings.Contains(got, "constant output") != discarded
			})
		}
	}
}
