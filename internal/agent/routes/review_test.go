package routes_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/serverport"
)

func TestReviewRoutes_OnlyServers(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, route := range w.API.Review.Subject().Internal {
		for _, sender := range []serverport.Identity{{}, {Kind: serverport.Agent}, {Kind: serverport.Server}} {
			ctx, index, response := serverport.WithIdentity(t.Context(), sender), w.Raft.Index, httptest.NewRecorder()
			w.API.PeerHandler().ServeHTTP(response, httptest.NewRequestWithContext(ctx, route.Method, route.Path, strings.NewReader("[]")))
			if served := response.Code == http.StatusOK || w.Raft.Index != index; served != (sender.Kind == serverport.Server) {
				t.Errorf("%s from %+v = %d %s, want it served only for a server", route.Path, sender, response.Code, response.Body)
			}
		}
	}
}
