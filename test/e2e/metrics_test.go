package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/test/support/tier"
)

// scrape returns a server's metrics.
func (b *loadedServer) scrape() map[string]*dto.MetricFamily {
	b.t.Helper()
	text, err := b.files.get("/v1/agent/metrics?format=prometheus")
	if err != nil {
		b.t.Fatal(err)
	}
	return parseMetrics(b.t, string(text))
}

// parseMetrics parses metrics with Prometheus' own parser.
func parseMetrics(t *testing.T, text string) map[string]*dto.MetricFamily {
	t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return families
}

// absent returns the names without a metric family.
func absent(names map[string]bool, families map[string]*dto.MetricFamily) (missing []string) {
	for name := range names {
		summary := strings.TrimSuffix(strings.TrimSuffix(name, "_sum"), "_count")
		if families[name] == nil && (summary == name || families[summary].GetType() != dto.MetricType_SUMMARY) {
			missing = append(missing, name)
		}
	}
	return missing
}

// read adds the metrics of all agents to all.
func (c *cluster) read(t *testing.T, all map[string]*dto.MetricFamily) {
	t.Helper()
	for _, h := range append(c.agents, c.servers...) {
		for _, path := range []string{"/v1/catalog/nodes", "/v1/agent/metrics?format=prometheus"} {
			status, answer, err := h.ask(t.Context(), http.MethodGet, path, c.management, "")
			if err != nil || status != http.StatusOK {
				t.Fatalf("%s: %d %s: %v", path, status, answer, err)
			}
			if strings.HasPrefix(path, "/v1/agent") {
				maps.Copy(all, parseMetrics(t, answer))
			}
		}
	}
}

// load sends requests of all kinds, so that all metrics have values.
func (b *loadedServer) load() {
	b.t.Helper()
	good := b.bearer()
	b.loginAll(clientFrom(loginHost), []string{good})
	forged, err := modifyToken("forged", logging.Secret(good))
	if err == nil {
		_, err = b.login(clientFrom(loginHost), forged)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	client, err := api.NewClient(&api.Config{Address: b.files.http, Token: b.files.management})
	if err != nil {
		b.t.Fatal(err)
	}
	_, err = client.KV().Put(&api.KVPair{Key: "a", Value: []byte("b")}, nil)
	if err == nil {
		_, _, err = client.KV().Get("a", &api.QueryOptions{RequireConsistent: true})
	}
	for _, verb := range []api.KVOp{api.KVGet, api.KVSet} {
		if err == nil {
			_, _, _, err = client.Txn().Txn(api.TxnOps{{KV: &api.KVTxnOp{Verb: verb, Key: "a"}}}, nil)
		}
	}
	if err == nil {
		_, _, err = client.ConfigEntries().Set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "s", Protocol: "http"}, nil)
	}
	if err == nil {
		_, err = client.Catalog().Register(&api.CatalogRegistration{Node: "n", Address: "192.0.2.1", Service: &api.AgentService{Service: "s"}}, nil)
	}
	for _, service := range []string{"s", "missing"} {
		if err == nil {
			_, _, err = client.Health().Service(service, "", false, nil)
		}
		if err == nil {
			_, _, err = client.Catalog().Service(service, "", nil)
		}
	}
	if err == nil {
		_, _, err = client.Peerings().GenerateToken(b.t.Context(), api.PeeringGenerateTokenRequest{PeerName: "west", ServerExternalAddresses: []string{"192.0.2.1:8503"}}, nil)
	}
	if err == nil {
		_, _, err = client.Session().CreateNoChecks(&api.SessionEntry{Node: "n"}, nil)
	}
	if err == nil {
		_, err = client.Raw().Write("/v1/connect/silences/s", map[string]string{"Reason": "a move", "Duration": "1h"}, nil, nil)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	resp, err := http.Get("http://" + b.files.http + "/v1/kv/a?token=unknown")
	if err != nil {
		b.t.Fatal(err)
	}
	_ = resp.Body.Close()
}

var (
	metricName   = regexp.MustCompile(`\b(consul|go|process)_\w+`)
	sidecarLabel = regexp.MustCompile(`^consul_(source|destination)_`) // in queries for metrics of sidecars
)

// expressions returns the queries in the panels and variables of a dashboard.
func expressions(v any) (found []string) {
	switch v := v.(type) {
	case map[string]any:
		for key, value := range v {
			if text, ok := value.(string); ok && (key == "expr" || key == "query" || key == "definition") {
				found = append(found, text)
			}
			found = append(found, expressions(value)...)
		}
	case []any:
		for _, value := range v {
			found = append(found, expressions(value)...)
		}
	}
	return found
}

// coreMetrics have to appear in a loaded cluster, even if no dashboard uses them.
const coreMetrics = `
consul_acl_ResolveToken consul_acl_apply consul_acl_authmethod_login consul_acl_changes_live consul_acl_changes_noted
consul_acl_changes_received consul_acl_changes_told consul_acl_login_refused consul_acl_login_verifying consul_acl_login_waiting
consul_acl_token_cache_hit consul_acl_token_cache_miss consul_acl_token_catch_up consul_agent_tls_ca_expiry
consul_agent_tls_cert_expiry consul_api_http consul_audit_lost consul_audit_written consul_autopilot_failure_tolerance
consul_autopilot_healthy consul_aws_call consul_cache_bypass consul_cache_entries_count consul_cache_evict_expired
consul_cache_fetch_error consul_cache_fetch_success consul_catalog_register consul_catalog_service_query consul_client_rpc
consul_client_rpc_exceeded consul_client_rpc_failed consul_config_entry_apply consul_conns_refused consul_dns_stale_queries
consul_http_bodies_refused consul_http_operation consul_kvs_apply consul_leader_barrier consul_leader_reconcile
consul_leader_reconcileMember consul_lictor_version consul_members_clients consul_members_servers
consul_mesh_active_root_ca_expiry consul_mesh_active_signing_ca_expiry consul_peering_exported_services consul_peering_healthy
consul_rpc_accept_conn consul_rpc_consistentRead consul_rpc_queries_blocking consul_rpc_query consul_rpc_raft_handoff
consul_rpc_rate_limit_exceeded consul_rpc_request consul_rpc_request_error consul_rpc_server_call consul_server_isLeader
consul_session_apply consul_session_ttl_active consul_state_billable_service_instances consul_state_config_entries
consul_state_connect_instances consul_state_kv_entries consul_state_mismatch consul_state_nodes consul_state_repairing
consul_state_service_instances consul_state_services consul_txn_apply consul_txn_read consul_version`

// monitored returns the queries of the dashboards and alerts in deploy/monitoring.
func monitored(t *testing.T) (asked []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", "..", "deploy", "monitoring", "*"))
	if err != nil || len(files) < 3 {
		t.Fatalf("%q, %v", files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Ext(file) != ".json" {
			asked = append(asked, string(text))
			continue
		}
		var dashboard map[string]any
		if err := json.Unmarshal(text, &dashboard); err != nil {
			t.Fatal(err)
		}
		asked = append(asked, expressions(dashboard)...)
	}
	return asked
}

func TestMetrics_UsedByDashboardsAndAlerts(t *testing.T) {
	tier.In(t, "ci:e2e")
	asked := map[string]bool{}
	for _, expr := range monitored(t) {
		for _, name := range metricName.FindAllString(expr, -1) {
			if !sidecarLabel.MatchString(name) {
				asked[name] = true
			}
		}
	}
	for name := range strings.FieldsSeq(coreMetrics) {
		asked[name] = true
	}
	delete(asked, "consul_acl_management_token_last_use") // only managed servers have it: see TestModule_PermissionsAndLogs
	for _, name := range []string{"consul_lasting_error", "consul_lasting_error_rule", "consul_muted_findings"} {
		delete(asked, name) // only during an outage: see TestProblemGauges
	}
	if len(asked) < 50 {
		t.Fatalf("only %d metrics are asked for", len(asked))
	}
	b := newLoadedServer(t)
	b.load()
	families := map[string]*dto.MetricFamily{}
	c := newCluster(t, 3, 1)
	c.startAgents()
	if err := retry(100*time.Millisecond, func(context.Context) error { // some metrics are updated when the leader checks the other servers
		maps.Copy(families, b.scrape())
		c.read(t, families)
		if missing := absent(asked, families); len(missing) > 0 {
			return fmt.Errorf("a dashboard, an alert or coreMetrics names %s, which no agent has", strings.Join(missing, ", "))
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	if t.Failed() || testing.Verbose() {
		t.Logf("%d metrics asked for; a server has %s", len(asked), strings.Join(slices.Sorted(maps.Keys(families)), " "))
	}
}
