//go:build ci || release

package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/consul/operator"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

func TestPeering_RestoreWithoutPeerings(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	production, acceptor := peeringServerWith(t, "dc1", time.Minute), peeringServerWith(t, "dc2", time.Minute)
	establishWith(t, production.cfg, "dc2", tokenFor(t, acceptor.cfg, "dc1", acceptor.peeringAddress()))
	awaitExchange(t, acceptor.cfg, "dc1", production.cfg, "dc2")
	put(t, production.cfg, "kept")
	file := clitest.File(t, "backup.snap", must(t, production.cfg, http.MethodGet, "/v1/snapshot", ""))

	drill := peeringServer(t, "dc1")
	cli := clitest.Environment{Root: &command.Command{Name: "consul", Sub: operator.Commands()}, Env: map[string]string{
		"CONSUL_HTTP_ADDR": fmt.Sprint("127.0.0.1:", drill.cfg.Ports.HTTP), "CONSUL_HTTP_TOKEN": management,
	}}
	if got := cli.Run(t, "snapshot", "restore", "-without-peerings", file); got.Code != 0 {
		t.Fatalf("%+v", got)
	}
	must(t, drill.cfg, http.MethodGet, "/v1/kv/kept", "")
	awaitResponse(t, drill.cfg, "/v1/peering/dc2", "Peering not found")
	if left, err := drill.Store.Read().Instances(nil, tenancy.Default.Imported("dc2")); err != nil || len(left) > 0 {
		t.Errorf("imported instances are left: %v, %v", left, err)
	}
	if log := drill.log.String(); strings.Contains(log, "the other cluster") {
		t.Errorf("SAFETY: the copy has called the peer:\n%s", log)
	}
	awaitExchange(t, acceptor.cfg, "dc1", production.cfg, "dc2")
}
