package importconsul

import (
	"net/http"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestCluster_UnsavedWriteIsSentOnce(t *testing.T) {
	for _, dropHeader := range []bool{false, true} {
		bucket := &clitest.FailingBucket{API: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), DropHeader: dropHeader}
		address := bucket.Serve(t, "").Env["CONSUL_HTTP_ADDR"]
		to, err := openNew(&command.Env{}, &lictor.Conn{Addr: address, Token: "secret"})
		if err != nil {
			t.Fatal(err)
		}

		err = to.put(t.Context(), "acl/token", tenancy.Default, struct{}{})
		if (err != nil) != dropHeader || reason.Is(err, reason.NotSaved) != dropHeader || len(bucket.Writes()) != 1 {
			t.Errorf("header dropped: %t: put() = %v after %q, want one write, and an error only without the result",
				dropHeader, err, bucket.Writes())
		}
	}
}
