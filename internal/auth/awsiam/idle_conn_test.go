package awsiam

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestVerify_ClosedIdleConnections lets AWS close all idle connections just before the next logins use them.
func TestVerify_ClosedIdleConnections(t *testing.T) {
	const logins = 20
	var mu sync.Mutex
	used := map[string]bool{} // by address of the client
	first := make(chan struct{})
	arrived := 0
	aws := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		again := used[r.RemoteAddr]
		used[r.RemoteAddr] = true
		if arrived++; arrived == logins {
			close(first)
		}
		mu.Unlock()
		if again {
			panic(http.ErrAbortHandler)
		}
		<-first // so that each login has its own connection
		for name := range r.Header {
			if strings.Contains(name, "Idempotency") {
				t.Errorf("sent the header %s", name)
			}
		}
		w.Header().Set("Content-Type", "text/xml")
		_, _ = w.Write([]byte(stsReply))
	}))
	defer aws.Close()
	typ := &Type{STSEndpoint: aws.URL, Now: func() time.Time { return signedAt.Add(time.Minute) }}
	v, err := typ.Open(simple())
	if err != nil {
		t.Fatal(err)
	}
	token := mustBuild(t, builderFor("ecs-task-web"))
	for range 2 {
		var all sync.WaitGroup
		for range logins {
			all.Go(func() {
				if _, err := v.Verify(t.Context(), token); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	}
}
