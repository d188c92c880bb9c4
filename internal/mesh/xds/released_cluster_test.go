package xds

import (
	"testing"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// releasedCluster is the cluster of a TCP service in 0.7.0.
const releasedCluster = `{"name":"local_app","type":"EDS","edsClusterConfig":{"edsConfig":{"ads":{},"resourceApiVersion":"V3"}},
	"connectTimeout":"5s",
	"circuitBreakers":{"thresholds":[{"maxConnections":4294967295,"maxPendingRequests":4294967295,"maxRequests":4294967295}]}}`

// Connections from before an upgrade of the agent are closed when the caller is denied after the upgrade.
func TestLocalCluster_ReleasedOneStays(t *testing.T) {
	got, want := &cluster.Cluster{}, &cluster.Cluster{}
	all, err := (&Builder{Internal: true}).Build(shop(allowed))
	if err != nil {
		t.Fatal(err)
	}
	unpack(t, all[Cluster][localApp], got)
	if err := protojson.Unmarshal([]byte(releasedCluster), want); err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(got, want) {
		t.Errorf("Envoy replaces the cluster, and open connections keep the rules of before: %v", got)
	}
}
