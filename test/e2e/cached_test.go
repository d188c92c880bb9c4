package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	local "github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// All servers are killed and started again. The command and the published client get the last result from a client
// agent, with its age, and new results after that.
func TestCached_Outage(t *testing.T) {
	tier.In(t, "release:load")
	t.Parallel()
	c, err := local.New(local.Config{Dir: t.TempDir(), Binary: filepath.Join(binaries(), "consul"), Servers: 3, Clients: 1, RaftMultiplier: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	client, err := api.NewClient(&api.Config{Address: c.Clients[0].HTTP, Token: local.Management})
	if err != nil {
		t.Fatal(err)
	}
	register := func(service string) {
		t.Helper()
		testkit.Eventually(t, "a leader registers "+service, func() bool {
			_, err := client.Catalog().Register(&api.CatalogRegistration{
				Node: "n", Address: "10.0.0.1", Service: &api.AgentService{Service: service},
			}, nil)
			return err == nil
		})
	}
	instances := func(service string) (int, *api.QueryMeta) {
		t.Helper()
		found, meta, err := client.Health().Service(service, "", true, &api.QueryOptions{UseCache: true})
		if err != nil {
			t.Fatalf("%s: %v", service, err)
		}
		return len(found), meta
	}
	list := func() (names, note string) {
		t.Helper()
		var out, notes strings.Builder
		cmd := exec.Command(filepath.Join(binaries(), "consul"), "catalog", "services", "-cached",
			"-http-addr", c.Clients[0].HTTP, "-token", local.Management)
		cmd.Stdout, cmd.Stderr = &out, &notes
		if err := cmd.Run(); err != nil {
			t.Fatalf("%v: %s", err, &notes)
		}
		return out.String(), notes.String()
	}

	register("web")
	testkit.Eventually(t, "the first results", func() bool {
		names, _ := list()
		n, _ := instances("web")
		return names == "consul\nweb\n" && n == 1
	})
	for _, s := range c.Servers {
		s.Kill()
	}
	testkit.Eventually(t, "an age", func() bool {
		n, meta := instances("web")
		if n != 1 || !meta.CacheHit {
			t.Fatalf("%d instances, %+v", n, meta)
		}
		return meta.CacheAge >= time.Second
	})
	testkit.Eventually(t, "an age of the command", func() bool {
		names, note := list()
		if names != "consul\nweb\n" {
			t.Fatalf("the command prints %q", names)
		}
		return strings.HasPrefix(note, "The agent has not reached the servers for ")
	})
	if _, _, err := client.Health().Service("api", "", true, &api.QueryOptions{UseCache: true}); err == nil || !strings.Contains(err.Error(), "500") {
		t.Errorf("a service without a result: %v", err)
	}

	for _, s := range c.Servers {
		if err := s.Launch(); err != nil {
			t.Fatal(err)
		}
	}
	register("api")
	testkit.Eventually(t, "new results", func() bool {
		names, note := list()
		n, meta := instances("web")
		return names == "api\nconsul\nweb\n" && note == "" && n == 1 && meta.CacheHit && meta.CacheAge == 0
	})
}
