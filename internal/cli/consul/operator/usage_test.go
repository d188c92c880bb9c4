package operator

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestUsage_Instances(t *testing.T) {
	const usage = `{"Usage":{"dc1":{"Nodes":1,"Services":3,"ServiceInstances":4,"ConnectServiceInstances":{"connect-proxy":1,"mesh-gateway":0},"BillableServiceInstances":2,
		"PartitionNamespaceServices":{"default":{"default":3}},"PartitionNamespaceServiceInstances":{"default":{"default":4}},
		"PartitionNamespaceBillableServiceInstances":{"default":{"default":2}},
		"PartitionNamespaceConnectServiceInstances":{"default":{"default":{"connect-proxy":1,"mesh-gateway":0}}}}},"Index":9}`
	const billable = "Billable Service Instances Total: 2\n" +
		"Datacenter  Partition  Namespace  Services  Service Instances\n" +
		"dc1         default    default    3         2\n"
	const connect = "Connect Service Instances Total: 1\n" +
		"Datacenter  Partition  Namespace  Type           Service Instances\n" +
		"dc1         default    default    connect-proxy  1\n" +
		"dc1         default    default    mesh-gateway   0\n"
	for command, want := range map[string]string{
		"": billable + "\n" + connect, "-billable": billable, "-connect": connect, "-billable -connect": billable + "\n" + connect,
	} {
		api := clitest.NewAPI(t, clitest.Answers{"GET /v1/operator/usage": usage})
		got := api.Run(t, append([]string{"operator", "usage", "instances"}, strings.Fields(command)...)...)
		if got.Code != 0 || got.Out != want || got.Err != "" {
			t.Errorf("%q: %+v", command, got)
		}
	}
	api := clitest.NewAPI(t, clitest.Answers{"GET /v1/operator/usage?global=": usage})
	if got := api.Run(t, "operator", "usage", "instances", "-all-datacenters"); got.Code != 0 {
		t.Errorf("%+v", got)
	}
}
