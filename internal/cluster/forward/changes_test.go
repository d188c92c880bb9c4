package forward_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"testing"

	"github.com/lictor/lictor/internal/api/operation"
)

// ask sends a request from another server to the server port of s.
func (s *server) ask(t *testing.T, from *server, method, path string, body any) *http.Response {
	t.Helper()
	data, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequest(method, "http://server"+path, bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	res, err := from.client.Do(t.Context(), s.addr, req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

// Every server reports a revocation to its agents at once, even if another server has processed it.
func TestChanges_RevocationOnAllServers(t *testing.T) {
	c := newCluster(t, patient)
	leader := c.leader()
	secret, accessor := leader.newToken("to be revoked")
	feeds := make([]*json.Decoder, len(c.servers))
	next := func(i int, kind string) (change operation.Change) {
		t.Helper()
		for change.Kind != kind {
			change = operation.Change{}
			if err := feeds[i].Decode(&change); err != nil {
				t.Fatal(err)
			}
		}
		return change
	}
	for i, s := range c.servers {
		res := s.ask(t, leader, http.MethodGet, "/internal/acl/changes", nil)
		if res.StatusCode != http.StatusOK {
			t.Fatal(res.Status)
		}
		feeds[i] = json.NewDecoder(res.Body)
		next(i, operation.ChangeAll)
		next(i, operation.ChangeAlive)
		var who operation.ResolveResponse
		res = s.ask(t, leader, http.MethodPost, "/internal/acl/resolve", operation.ResolveRequest{Secret: secret})
		data, _ := io.ReadAll(res.Body)
		if err := json.Unmarshal(data, &who); err != nil || who.AccessorID != accessor {
			t.Fatalf("%s: %s, %v", res.Status, data, err)
		}
	}
	if rec := c.followers(leader)[0].call(management, http.MethodDelete, "/v1/acl/token/"+accessor, ""); rec.Code != http.StatusOK {
		t.Fatalf("%d %s", rec.Code, rec.Body)
	}
	for i, s := range c.servers {
		change := next(i, operation.ChangeToken)
		if change.Accessor != accessor || !change.Gone || change.Index == 0 {
			t.Errorf("told %+v", change)
		}
		res := s.ask(t, leader, http.MethodPost, "/internal/acl/resolve", operation.ResolveRequest{Secret: secret})
		if res.StatusCode != http.StatusForbidden {
			t.Errorf("%s still knows it: %s", s.id, res.Status)
		}
	}
}
