//go:build ci || release

package roles

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/hashicorp/consul/proto-public/pbacl"
	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"github.com/hashicorp/consul/proto-public/pbdns"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/api/xdsserver"
)

// rawCodec receives messages as strings.
type rawCodec struct{ grpcserver.Codec }

func (rawCodec) Unmarshal(data mem.BufferSlice, m any) error {
	*m.(*string) = string(data.Materialize())
	return nil
}

// message returns the first message of a call. Envoy's is that of the gateway with the certificate.
func (c *cluster) message(role, method string) any {
	switch path.Base(method) {
	case "DeltaAggregatedResources":
		node := &structpb.Struct{Fields: map[string]*structpb.Value{"node_name": structpb.NewStringValue("web")}}
		return &discoveryv3.DeltaDiscoveryRequest{
			TypeUrl: "type.googleapis.com/envoy.config.cluster.v3.Cluster", Node: &corev3.Node{Id: "edge", Metadata: node},
		}
	case "GetEnvoyBootstrapParams":
		return &pbdataplane.GetEnvoyBootstrapParamsRequest{
			ProxyId: "edge", NodeSpec: &pbdataplane.GetEnvoyBootstrapParamsRequest_NodeName{NodeName: "web"},
		}
	case "Follow", "Names":
		return grpcserver.ProxyRequest{ID: "proxy", Node: "web", CSR: c.csr()}
	case "Report":
		return object{"Service": "web"}
	case "Login":
		return &pbacl.LoginRequest{AuthMethod: "web", BearerToken: c.tokens[role]}
	case "Logout":
		return &pbacl.LogoutRequest{Token: c.ids["accessor"]}
	case "Query":
		const question = "\x00\x01\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x03web\x07service\x06consul\x00\x00\xff\x00\x01"
		return &pbdns.QueryRequest{Protocol: pbdns.Protocol_PROTOCOL_TCP, Msg: []byte(question)}
	}
	return &emptypb.Empty{}
}

// callMethods returns the outcomes of all gRPC methods.
func (c *cluster) callMethods() (lines []string) {
	trust, err := credentials.NewClientTLSFromFile(c.Files.CA, "")
	if err != nil {
		c.t.Fatal(err)
	}
	conn, err := grpc.NewClient(fmt.Sprint("127.0.0.1:", c.GRPC), grpc.WithTransportCredentials(trust))
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	for _, m := range append(slices.Concat((&xdsserver.API{}).Methods(), (&routes.All{}).Calls()), grpcserver.PeeringMethod(nil)) {
		if _, err := c.callMethod(conn, admin, m.Method); err != nil && !strings.HasPrefix(m.Permission, "none:") {
			c.t.Errorf("%s as admin: %v; it needs a valid message", m.Method, err)
		}
		lines = append(lines, outcomes("gRPC "+path.Ext(path.Dir(m.Method))[1:]+"/"+path.Base(m.Method), func(role string) string {
			text, err := c.callMethod(conn, role, m.Method)
			if found := c.secretsIn(role, fmt.Sprint(text, err)); len(found) > 0 {
				c.t.Errorf("%s as %s returns %q", m.Method, role, found)
			}
			switch code := status.Code(err); code {
			case codes.OK:
				return "allowed"
			case codes.PermissionDenied, codes.Unauthenticated:
				return "denied"
			default:
				return code.String()
			}
		}))
	}
	return lines
}

// callMethod returns the first response.
func (c *cluster) callMethod(conn *grpc.ClientConn, role, method string) (text string, err error) {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(c.t.Context(), "x-consul-token", c.tokens[role]), time.Minute)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, grpc.ForceCodecV2(rawCodec{}))
	if err != nil {
		return "", err
	}
	_ = stream.SendMsg(c.message(role, method)) // RecvMsg returns the reason of a failure
	err = stream.RecvMsg(&text)
	return text, err
}
