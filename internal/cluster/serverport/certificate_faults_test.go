package serverport

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

func TestClient_ExplainsRejectedCertificate(t *testing.T) {
	own := newAuthority(t)
	p := open(t, newTLS(t, strict(own.server(t, "dc1"), own)), defaultLimits, whoami)
	c := newClient(t, newTLS(t, strict(newAuthority(t).client(t, "dc1"), own)))
	testkit.Eventually(t, "an error with the cause", func() bool { // a reset of the connection can arrive before the alert
		_, _, err := get(t, c, p.addr(), "/")
		return strings.Contains(fmt.Sprint(err), "this agent's certificate (tls.internal_rpc) has no valid chain")
	})
}
