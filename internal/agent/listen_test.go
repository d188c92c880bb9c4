package agent

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestStop_ReadRequests(t *testing.T) {
	for method, ends := range map[string]bool{http.MethodGet: true, http.MethodHead: true, http.MethodPut: false, http.MethodPost: false, http.MethodDelete: false} {
		life, end := context.WithCancel(t.Context())
		defer end()
		reads, cut := context.WithCancel(life)
		cut()
		finishWrites(reads, life, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if !ends {
				if err := r.Context().Err(); err != nil {
					t.Errorf("%s: %v", method, err)
				}
				end()
			}
			<-r.Context().Done()
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, "/", nil).WithContext(reads))
	}
}

func TestWrite_ClientDisconnects(t *testing.T) {
	caller, leave := context.WithCancel(t.Context())
	finishWrites(t.Context(), t.Context(), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		leave()
		<-r.Context().Done()
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/", nil).WithContext(caller))
}
