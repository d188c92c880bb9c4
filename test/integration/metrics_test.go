//go:build ci || release

package integration

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Gauges about stored objects, and about the machine if enabled.
func TestMetrics_Server(t *testing.T) {
	tier.In(t, "ci:race")
	cfg := testConfig(t)
	cfg.Telemetry.HostMetrics = true
	start(t, cfg, nil)
	addr := fmt.Sprintf("127.0.0.1:%d", cfg.Ports.HTTP)
	client, err := api.NewClient(&api.Config{Address: addr, Token: management})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"a", "a", "b", "c"} {
		if _, err := client.KV().Put(&api.KVPair{Key: key, Value: []byte("x")}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := client.KV().Delete("c", nil); err != nil {
		t.Fatal(err)
	}
	if _, _, err := client.ConfigEntries().Set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "web", Protocol: "http"}, nil); err != nil {
		t.Fatal(err)
	}
	for _, service := range []string{"consul", "missing"} {
		if _, _, err := client.Catalog().Service(service, "", nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := client.Catalog().Service("consul", "", &api.QueryOptions{Filter: "("}); err == nil {
		t.Fatal("an invalid filter was accepted")
	}
	if _, _, _, err := client.KV().Txn(api.KVTxnOps{{Verb: api.KVGet, Key: "a"}}, (&api.QueryOptions{RequireConsistent: true})); err != nil {
		t.Fatal(err)
	}
	status, text := get(t, http.DefaultClient, "http://"+addr+"/v1/agent/metrics?format=prometheus", management)
	if status != http.StatusOK {
		t.Fatal(status, text)
	}
	for _, want := range []string{
		`consul_state_kv_entries{datacenter="dc1"} 2`,
		`consul_state_config_entries{datacenter="dc1",kind="service-defaults"} 1`,
		`consul_state_config_entries{datacenter="dc1",kind="mesh"} 0`,
		`consul_state_connect_instances{datacenter="dc1",kind="connect-proxy"} 0`,
		`consul_state_billable_service_instances{datacenter="dc1"} 0`,
		`consul_host_memory_total `, `consul_host_memory_free `, `consul_host_cpu_total{cpu="cpu0"} `, `consul_host_disk_size{path=`, `consul_host_uptime `, `consul_runtime_total_gc_pause_ns `,
		`consul_fsm_kvs_count{op="set"} 4`, `consul_fsm_config_entry_service_defaults_count{op="upsert"} 1`, `consul_leader_barrier_count 1`,
		`consul_client_api_success_catalog_service_nodes{node="` + cfg.NodeName + `"} 2`, `consul_client_rpc_error_catalog_service_nodes{node="` + cfg.NodeName + `"} 1`,
		`consul_catalog_service_query{service="consul"} 1`, `consul_catalog_service_not_found{service="missing"} 1`,
		`consul_txn_read_count 1`, `consul_session_ttl_active 0`, `consul_rpc_accept_conn `, `consul_acl_blocked_service_registration 0`,
	} {
		if !strings.Contains(text, "\n"+want) {
			t.Errorf("there is no %s in\n%s", want, text)
		}
	}
}

func TestMetrics_FormerLeader(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfgs := threeServers(t)
	startAll(t, cfgs)
	var first string
	testkit.Eventually(t, "the metric of one server at a time", func() bool {
		var with []string
		for _, cfg := range cfgs {
			if strings.Contains(must(t, cfg, http.MethodGet, "/v1/agent/metrics?format=prometheus", ""), "\nconsul_autopilot_healthy ") {
				with = append(with, cfg.NodeName)
			}
		}
		if len(with) != 1 {
			return false
		}
		if first = cmp.Or(first, with[0]); first != with[0] {
			return true
		}
		if _, leader := raftNames(t, cfgs[0]); leader == first {
			call(t, cfgs[0], http.MethodPost, "/v1/operator/raft/transfer-leader", "")
		}
		return false
	})
}

func TestMetrics_SIGUSR1(t *testing.T) {
	tier.In(t, "ci:race")
	r := start(t, testConfig(t), nil)
	r.signals <- syscall.SIGUSR1
	r.signals <- syscall.SIGTERM
	<-r.done
	text := r.log.String()
	for _, want := range []string{"runtime.alloc_bytes labels=map[] value=", "name=consul.raft.", " count="} {
		if !strings.Contains(text, want) {
			t.Errorf("there is no %q in\n%s", want, text)
		}
	}
	if at := strings.LastIndex(text, "msg=metric"); at > strings.Index(text, "Requesting shutdown") {
		t.Errorf("the agent ended before it wrote them:\n%s", text)
	}
}
