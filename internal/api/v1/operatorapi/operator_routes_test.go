package operatorapi_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/autopilot"
)

func TestRaft_PublishedClient(t *testing.T) {
	w := routestest.NewWorld(t)
	c := w.Client(routestest.Management).Operator()
	config, err := c.RaftGetConfiguration(nil)
	routestest.Check(t, err)
	got, err := json.Marshal(config)
	routestest.Check(t, err)
	const want = `{"Servers":[` +
		`{"ID":"s1","Node":"node-s1","Address":"10.0.0.1:8300","Leader":true,"ProtocolVersion":"3","Voter":true,"LastIndex":40},` +
		`{"ID":"s2","Node":"node-s2","Address":"10.0.0.2:8300","Leader":false,"ProtocolVersion":"3","Voter":true,"LastIndex":39},` +
		`{"ID":"s3","Node":"(unknown)","Address":"10.0.0.3:8300","Leader":false,"ProtocolVersion":"3","Voter":true,"LastIndex":0}],"Index":7}`
	if string(got) != want {
		t.Errorf("got %s", got)
	}
	routestest.WantError(t, c.RaftRemovePeerByID("nobody", nil), `400 (id "nobody" was not found in the Raft configuration)`)
	routestest.WantError(t, c.RaftRemovePeerByAddress("1.2.3.4:5", nil), `400 (address "1.2.3.4:5" was not found in the Raft configuration)`)
	routestest.Check(t, c.RaftRemovePeerByID("s3", nil))
	_, err = c.RaftLeaderTransfer("nobody", nil)
	routestest.WantError(t, err, "400 (Could not find address for server id nobody)")
	answer, err := c.RaftLeaderTransfer("s2", nil)
	routestest.Check(t, err)
	if !answer.Success {
		t.Error("no success")
	}
	config, err = c.RaftGetConfiguration(&api.QueryOptions{AllowStale: true})
	routestest.Check(t, err)
	if len(config.Servers) != 2 || config.Servers[0].Leader || !config.Servers[1].Leader {
		t.Errorf("%+v", config.Servers)
	}
	routestest.Check(t, c.RaftRemovePeerByAddress("10.0.0.2:8300", nil))
	_, err = c.RaftLeaderTransfer("", nil)
	routestest.WantError(t, err, "400 (cannot find peer)")
}

func TestRaft_RemoveByIDOrAddress(t *testing.T) {
	w := routestest.NewWorld(t)
	for query, want := range map[string]string{
		"":                "Must specify either ?id with the server's ID or ?address with IP:port of peer to remove",
		"?id=a&address=":  `id "a" was not found in the Raft configuration`,
		"?id=a&address=b": "Must specify only one of ?id or ?address",
	} {
		rec := w.Call("DELETE", "/v1/operator/raft/peer"+query, "", routestest.AsManagement)
		if rec.Code != 400 || rec.Body.String() != want {
			t.Errorf("%s: %d %s", query, rec.Code, rec.Body)
		}
	}
}

func TestAutopilot_ConfigurationPublishedClient(t *testing.T) {
	w := routestest.NewWorld(t)
	c := w.Client(routestest.Management).Operator()
	config, err := c.AutopilotGetConfiguration(nil)
	routestest.Check(t, err)
	if !config.CleanupDeadServers || config.LastContactThreshold.Duration() != 200*time.Millisecond || config.MaxTrailingLogs != 250 || config.ModifyIndex != 0 {
		t.Errorf("%+v", config)
	}
	config.MinQuorum = 3
	done, err := c.AutopilotCASConfiguration(config, nil)
	routestest.Check(t, err)
	again, err := c.AutopilotCASConfiguration(config, nil)
	routestest.Check(t, err)
	if !done || again {
		t.Errorf("compared %t, %t", done, again)
	}
	if config, err = c.AutopilotGetConfiguration(nil); err != nil || config.MinQuorum != 3 || config.ModifyIndex == 0 {
		t.Errorf("%+v, %v", config, err)
	}
	config.UpgradeVersionTag, config.MinQuorum = "build", 0
	routestest.Check(t, c.AutopilotSetConfiguration(config, nil))
	if config, err = c.AutopilotGetConfiguration(nil); err != nil || config.UpgradeVersionTag != "build" {
		t.Errorf("%+v, %v", config, err)
	}
	config.LastContactThreshold = api.NewReadableDuration(0)
	routestest.WantError(t, c.AutopilotSetConfiguration(config, nil), "400 (Invalid autopilot configuration: LastContactThreshold must be greater than 0")
}

func TestAutopilot_ConfigurationBodies(t *testing.T) {
	const path = "/v1/operator/autopilot/configuration"
	w := routestest.NewWorld(t)
	for _, c := range []struct {
		name, query, body string
		code              int
		text              string
	}{
		{"missing keys become the defaults", "", `{"MaxTrailingLogs":10}`, 200, "true"},
		{"keys in other capitals", "", `{"minquorum":1}`, 200, "true"},
		{"a stale index", "?cas=1", `{}`, 200, "false"},
		{"no index", "?cas=abc", `{}`, 400, "Error parsing cas value: strconv.ParseUint: parsing \"abc\": invalid syntax"},
		{"an unknown key", "", `{"Bogus":1}`, 400, `Error parsing autopilot config: json: unknown field "Bogus"`},
		{"a key twice", "", `{"MinQuorum":1,"minQuorum":2}`, 400, `Error parsing autopilot config: json: duplicate key "minQuorum"`},
		{"no body", "", "", 400, "Error parsing autopilot config: EOF: the request needs a body in JSON"},
	} {
		rec := w.Call("PUT", path+c.query, c.body, routestest.AsManagement)
		if rec.Code != c.code || rec.Body.String() != c.text {
			t.Errorf("%s: %d %s", c.name, rec.Code, rec.Body)
		}
	}
	rec := w.Call("GET", path, "", routestest.AsManagement)
	if !strings.HasPrefix(rec.Body.String(), `{"CleanupDeadServers":true,"LastContactThreshold":"200ms","MaxTrailingLogs":250,"MinQuorum":1,`) ||
		rec.Header().Get("X-Consul-Index") == "" {
		t.Errorf("%v %s", rec.Header(), rec.Body)
	}
}

func TestAutopilot_ClientFields(t *testing.T) {
	body, err := json.Marshal(api.NewAutopilotConfiguration())
	routestest.Check(t, err)
	routestest.Check(t, httpserver.DecodeJSON("refused", body, new(autopilot.Config)))
}

func TestAutopilot_HealthPublishedClient(t *testing.T) {
	w := routestest.NewWorld(t)
	c := w.Client(routestest.Management).Operator()
	health, err := c.AutopilotServerHealth(nil)
	routestest.Check(t, err)
	got, err := json.Marshal(health)
	routestest.Check(t, err)
	const want = `{"Healthy":true,"FailureTolerance":0,"Servers":[` +
		`{"ID":"s1","Name":"node-s1","Address":"10.0.0.1:8300","SerfStatus":"alive","Version":"1.2.3","Leader":true,"LastContact":"0s",` +
		`"LastTerm":2,"LastIndex":40,"Healthy":true,"Voter":true,"StableSince":"2026-03-04T12:00:00Z"},` +
		`{"ID":"s2","Name":"node-s2","Address":"10.0.0.2:8300","SerfStatus":"alive","Version":"1.2.3","Leader":false,"LastContact":"20ms",` +
		`"LastTerm":2,"LastIndex":39,"Healthy":true,"Voter":true,"StableSince":"2026-03-04T12:00:00Z"}]}`
	if string(got) != want {
		t.Errorf("got %s", got)
	}
	state, err := c.AutopilotState(nil)
	routestest.Check(t, err)
	s2 := state.Servers["s2"]
	if !state.Healthy || state.Leader != "s1" || !slices.Equal(state.Voters, []string{"s1", "s2"}) || len(state.Servers) != 2 ||
		s2.Status != api.AutopilotServerVoter || s2.NodeStatus != "alive" || s2.NodeType != api.AutopilotTypeVoter ||
		s2.Meta["consul-version"] != "1.2.3" || s2.Meta["lictor-version"] != "0.2.0+abc" || s2.LastContact.Duration() != 20*time.Millisecond {
		t.Errorf("%+v", state)
	}
}

func TestAutopilot_HealthStatusCode(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Servers.Unresponsive = "s2"
	rec := w.Call("GET", "/v1/operator/autopilot/health", "", routestest.AsManagement)
	if rec.Code != 429 || !strings.HasPrefix(rec.Body.String(), `{"Healthy":false,`) || rec.Header().Get("Content-Type") != "application/json" {
		t.Errorf("%d %v %s", rec.Code, rec.Header(), rec.Body)
	}
	health, err := w.Client(routestest.Management).Operator().AutopilotServerHealth(nil)
	if err != nil || health.Healthy {
		t.Errorf("the client: %+v, %v", health, err)
	}
	w.API.Cluster.Autopilots.AutopilotState = func() (autopilot.State, bool) { return autopilot.State{}, false }
	for _, path := range []string{"health", "state"} {
		if rec := w.Call("GET", "/v1/operator/autopilot/"+path, "", routestest.AsManagement); rec.Code != 503 {
			t.Errorf("%s before the first look: %d %s", path, rec.Code, rec.Body)
		}
	}
}
