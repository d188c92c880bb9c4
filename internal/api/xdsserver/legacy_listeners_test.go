package xdsserver

import (
	"bytes"
	"context"
	"testing"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/catalog"
)

// A proxy keeps the kind of listeners that it has, over any number of streams.
func TestStream_LegacyListeners(t *testing.T) {
	web := catalog.Service{Kind: catalog.KindConnectProxy, Port: 21000, Proxy: catalog.Proxy{
		DestinationServiceName: "web", Config: map[string]any{"protocol": "http"},
	}}
	common := proxycfg.NewCommon(&proxycfg.Snapshot{Proxy: *proxycfg.WithoutInstance(&web), TrustDomain: "td.consul"})
	follow := func(ctx context.Context, authorize func(catalog.Service) error, send func(*proxycfg.Snapshot)) error {
		if err := authorize(web); err != nil {
			return err
		}
		send(common.OfInstance(&web))
		<-ctx.Done()
		return nil
	}
	conn := serve(t, &API{Server: true}, &grpcserver.API{Resolver: anyToken{}, Source: source(follow)})
	listeners := func(versions map[string]string) []*discovery.Resource {
		stream := subscribe(t.Context(), t, conn)
		if _, err := stream.Recv(); err != nil { // as with Envoy, resources are built before listeners are requested
			t.Fatal(err)
		}
		_ = stream.Send(&discovery.DeltaDiscoveryRequest{ // Recv returns the same error
			Node: &core.Node{Id: "p"}, TypeUrl: string(xds.Listener), InitialResourceVersions: versions,
		})
		response, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return response.Resources
	}
	const name = "public_listener:0.0.0.0:21000"
	for generation, versions := range map[xds.ListenerGeneration]map[string]string{
		xds.CurrentListeners: nil, xds.Listeners050: {name: "2-3-4-00ff"},
		xds.Listeners030: {name: "2-00ff"}, xds.LegacyListeners: {name: "00ff"},
	} {
		got := listeners(versions)
		if len(got) != 1 || bytes.Contains(got[0].Resource.Value, []byte("preserve_case")) != (generation != xds.LegacyListeners) ||
			bytes.Contains(got[0].Resource.Value, []byte("http.buffer")) != (generation < xds.Listeners030) ||
			bytes.Contains(got[0].Resource.Value, []byte("upload_budget")) != (generation == xds.Listeners050) {
			t.Fatalf("listeners for a proxy with the versions %v: %v", versions, got)
		}
		if again := listeners(map[string]string{got[0].Name: got[0].Version}); len(again) > 0 {
			t.Errorf("a proxy that began with the versions %v gets another listener on its next stream: %v", versions, again)
		}
	}
}
