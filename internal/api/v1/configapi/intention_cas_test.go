package configapi_test

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

// Of two concurrent updates of the same version of an intention only one succeeds.
func TestIntention_CheckAndSet(t *testing.T) {
	w := routestest.NewWorld(t)
	const exact = "/v1/connect/intentions/exact?source=web&destination=api"
	var stored struct{ ModifyIndex uint64 }
	w.Must("PUT", exact+"&cas=0", `{"Action":"allow"}`, nil)
	w.Must("GET", exact, "", &stored)
	for i, want := range []int{200, 409} {
		if got := w.Call("PUT", fmt.Sprintf("%s&cas=%d", exact, stored.ModifyIndex), fmt.Sprintf(`{"Action":"deny","Description":"%d"}`, i), routestest.AsManagement); got.Code != want {
			t.Errorf("change %d: %d %s, want %d", i, got.Code, got.Body, want)
		}
	}
}
