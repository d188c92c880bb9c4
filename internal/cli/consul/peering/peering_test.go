package peering

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

const dc2 = `{"ID":"a1","Name":"dc2","State":"ACTIVE","Meta":{"team":"pay"},"PeerID":"b2","PeerCAPems":["x"],"PeerServerName":"server.dc2.peering.u.consul",
	"PeerServerAddresses":["10.0.0.1:8503"],"StreamStatus":{"ImportedServices":["web"],"ExportedServices":["api","db"],"LastHeartbeat":"2030-01-02T03:04:05.123Z"},
	"Remote":{"Partition":"","Datacenter":"dc2"},"CreateIndex":9,"ModifyIndex":12}`

func TestPeering(t *testing.T) {
	for _, c := range []struct {
		command, line, answer string
		code                  int
		out, err, body        string
	}{
		{"generate-token -name dc2 -meta a=b -server-external-addresses lb:1,lb:2", "POST /v1/peering/token", `{"PeeringToken":"e30="}`,
			0, "e30=\n", "", `{"PeerName":"dc2","Meta":{"a":"b"},"ServerExternalAddresses":["lb:1","lb:2"]}`},
		{"generate-token -name dc2 -format json", "POST /v1/peering/token", `{"PeeringToken":"e30="}`, 0, "{\n    \"PeeringToken\": \"e30=\"\n}\n", "", ""},
		{"generate-token", "", "", 1, "", "Missing the required -name flag\n", ""},
		{"establish -name dc1", "", "", 1, "", "Missing the required -peering-token flag\n", ""},
		{"establish -name dc1 -peering-token e30=", "POST /v1/peering/establish", "{}", 0, "Successfully established peering connection with dc1\n", "", `{"PeerName":"dc1","PeeringToken":"e30="}`},
		{"establish -name dc1 -peering-token e30=", "POST /v1/peering/establish", "400 PeeringToken is incomplete", 1, "",
			"Error establishing peering for dc1: Unexpected response code: 400 (PeeringToken is incomplete)\n", ""},
		{"delete -name dc2", "DELETE /v1/peering/dc2", "", 0, "Successfully submitted peering connection, dc2, for deletion\n", "", ""},
		{"list", "GET /v1/peerings", "[]", 0, "There are no peering connections.\n", "", ""},
		{"list", "GET /v1/peerings", "[" + dc2 + "]", 0, "Name  State   Imported Svcs  Exported Svcs  Meta\ndc2   ACTIVE  1              2              team=pay\n", "", ""},
		{"read -name dc3", "GET /v1/peering/dc3", "404 Peering not found", 1, "", "No peering with name dc3 found.\n", ""},
		{"read -name dc2", "GET /v1/peering/dc2", dc2, 0, `Name:         dc2
ID:           a1
State:        ACTIVE
Meta:
    team=pay

Peer Datacenter:       dc2
Peer ID:               b2
Peer Server Name:      server.dc2.peering.u.consul
Peer CA Pems:          1
Peer Server Addresses:
    10.0.0.1:8503

Imported Services: 1
Exported Services: 2
Last Heartbeat:    2030-01-02T03:04:05Z

Create Index: 9
Modify Index: 12
`, "", ""},
		{"read -name dc2", "GET /v1/peering/dc2",
			`{"Name":"dc2","ID":"a1","State":"FAILING","StreamStatus":{"LastError":"refused","LastErrorTime":"2030-01-02T03:04:05Z",
			"ImportErrors":["default/web: too large"]}}`, 0,
			"Name:         dc2\nID:           a1\nState:        FAILING\n\n" +
				"Peer ID:               \nPeer Server Name:      \nPeer CA Pems:          0\n\n" +
				"Imported Services: 0\nExported Services: 0\nLast Error:        refused\nLast Error Time:   2030-01-02T03:04:05Z\n" +
				"Import Errors:\n    default/web: too large\n\nCreate Index: 0\nModify Index: 0\n", "", ""},
		{"exported-services -name dc2", "GET /v1/peering/dc2", dc2, 0, "api\ndb\n", "", ""},
		{"exported-services -name dc2 -format json", "GET /v1/peering/dc2", `{"Name":"dc2"}`, 0, "[]\n", "", ""},
	} {
		t.Run(c.command, func(t *testing.T) {
			api := clitest.NewAPI(t, clitest.Answers{c.line: c.answer})
			got := api.Run(t, append([]string{"peering"}, strings.Fields(c.command)...)...)
			if got.Code != c.code || got.Out != c.out || !strings.HasPrefix(got.Err, c.err) || c.err == "" && got.Err != "" {
				t.Errorf("exit code %d\n%s%s", got.Code, got.Out, got.Err)
			}
			if c.body != "" && api.Last(t).Body != c.body {
				t.Errorf("sent %s\nwant %s", api.Last(t).Body, c.body)
			}
		})
	}
}

// A token in a file does not appear in the list of processes.
func TestEstablish_TokenInFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("e30=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	api := clitest.NewAPI(t, clitest.Answers{"POST /v1/peering/establish": "{}"})
	if got := api.Run(t, "peering", "establish", "-name", "dc1", "-peering-token", "@"+file); got.Code != 0 || !strings.Contains(api.Last(t).Body, `"PeeringToken":"e30="`) {
		t.Errorf("%+v, sent %s", got, api.Last(t).Body)
	}
}

func TestEstablish_NoAnswer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Warning", `299 - "the other cluster does not answer"`)
		_, _ = w.Write([]byte("{}"))
	}))
	defer server.Close()
	api := clitest.NewAPI(t, nil)
	got := api.Run(t, "peering", "establish", "-http-addr", server.URL, "-name", "dc1", "-peering-token", "e30=")
	if got.Code != 0 || !strings.HasPrefix(got.Out, "Successfully") || got.Err != "Warning: the other cluster does not answer\n" {
		t.Errorf("%+v", got)
	}
}
