package controller

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// With a token, the controller uses routes that wait for the servers' bucket.
func TestDeleteToken_Unsaved(t *testing.T) {
	var writes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		writes.Add(1)
		w.Header().Set(apiclient.ReasonHeader, string(reason.NotSaved))
		if r.Header.Get(apiclient.UnsavedHeader) == apiclient.WithResult {
			w.Header().Set(apiclient.UnsavedHeader, apiclient.UnsavedText)
		}
		http.Error(w, "true", http.StatusServiceUnavailable)
	}))
	defer server.Close()
	config := api.DefaultConfig()
	config.Address = server.URL
	consul, err := serverlink.NewClient(config)
	if err != nil {
		t.Fatal(err)
	}

	c := &controller{Env: taskenv.Env{Log: tasktest.New(t).Logger()}, consul: consul}
	if err := c.deleteToken(t.Context(), &api.ACLTokenListEntry{AccessorID: "a"}, "task"); err != nil || writes.Load() != 1 {
		t.Errorf("deleteToken() = %v after %d writes, want success after one", err, writes.Load())
	}
}
