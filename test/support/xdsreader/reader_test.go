package xdsreader_test

import (
	"net"
	"testing"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/lictor/lictor/test/support/xdsreader"
)

// restarted sends a cluster on each stream, and ends the first one.
type restarted struct {
	discovery.UnimplementedAggregatedDiscoveryServiceServer
	initial chan map[string]string // initial versions of clusters of each stream
}

func (s *restarted) DeltaAggregatedResources(stream discovery.AggregatedDiscoveryService_DeltaAggregatedResourcesServer) error {
	request, err := stream.Recv()
	if err != nil {
		return err
	}
	s.initial <- request.InitialResourceVersions
	name := "before"
	if len(request.InitialResourceVersions) > 0 {
		name = "after"
	}
	body, err := anypb.New(&cluster.Cluster{Name: name})
	if err != nil {
		return err
	}
	if err := stream.Send(&discovery.DeltaDiscoveryResponse{
		TypeUrl: xdsreader.Clusters, Resources: []*discovery.Resource{{Name: name, Version: "1", Resource: body}},
	}); err != nil {
		return err
	}
	if name == "after" {
		<-stream.Context().Done()
	}
	return status.Error(codes.Unavailable, "restart")
}

func TestReader_ServerUnavailable(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, service := grpc.NewServer(), &restarted{initial: make(chan map[string]string, 2)}
	discovery.RegisterAggregatedDiscoveryServiceServer(server, service)
	go func() { _ = server.Serve(l) }() // until Stop
	defer server.Stop()
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	r, err := xdsreader.Open(t.Context(), conn, xdsreader.Proxy{ID: "web"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Wait(t.Context(), func(s xdsreader.State) bool { return s.Clusters["before"] != nil && s.Clusters["after"] != nil }); err != nil {
		t.Fatal(err)
	}
	if first, second := <-service.initial, <-service.initial; len(first) != 0 || second["before"] != "1" {
		t.Errorf("initial versions: %v, then %v", first, second)
	}
}
