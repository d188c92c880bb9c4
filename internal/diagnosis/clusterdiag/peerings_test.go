package clusterdiag

import (
	"testing"

	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Without the partition, the command would delete the peering of the same name in that of the user's token.
func TestBrokenPeerings_CommandHasPartition(t *testing.T) {
	ended := &peering.Peering{Name: "east", State: peering.Terminated, Scope: tenancy.Scope{Partition: "pay", Namespace: "default"}}
	found := brokenPeerings(&Facts{Peerings: []Peering{{Peering: ended}}})
	const want = "consul peering delete -name east -partition pay"
	if len(found) != 1 || found[0].Command != want {
		t.Errorf("brokenPeerings() = %#v, want the command %q", found, want)
	}
}
