package catalogapi

import (
	"encoding/json"

	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"github.com/hashicorp/consul/proto-public/pbdns"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/lib/serverchoice"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Calls returns the rows of gRPC.
func (a *API) Calls() []grpcserver.Method {
	const service = "/hashicorp.consul.dataplane.DataplaneService/"
	return []grpcserver.Method{
		grpcserver.Unary(service+"GetSupportedDataplaneFeatures",
			"token: any valid ACL token is accepted; the call only lists the server's features", "dataplane.features",
			a.dataplaneFeatures),
		grpcserver.Unary(service+"GetEnvoyBootstrapParams", "service:write on the service that the proxy represents", "dataplane.bootstrap",
			a.dataplaneBootstrap),
		grpcserver.Unary("/hashicorp.consul.dns.DNSService/Query",
			"none: no ACL permission is needed; the DNS response omits records that the caller may not read", "dns.query", a.dnsQuery),
	}
}

func (a *API) dataplaneFeatures(c *grpcserver.Call, _ *pbdataplane.GetSupportedDataplaneFeaturesRequest,
) (*pbdataplane.GetSupportedDataplaneFeaturesResponse, error) {
	origin, err := a.Catalog.Store.Read().Origin()
	if err != nil {
		return nil, err
	}
	out := &pbdataplane.GetSupportedDataplaneFeaturesResponse{}
	for _, f := range []pbdataplane.DataplaneFeatures{
		pbdataplane.DataplaneFeatures_DATAPLANE_FEATURES_WATCH_SERVERS, pbdataplane.DataplaneFeatures_DATAPLANE_FEATURES_ENVOY_BOOTSTRAP_CONFIGURATION,
	} {
		out.SupportedDataplaneFeatures = append(out.SupportedDataplaneFeatures, &pbdataplane.DataplaneFeatureSupport{FeatureName: f, Supported: true})
	}
	return out, c.SetHeader(metadata.Pairs(proxycfg.OriginHeader, origin, serverchoice.HeartbeatHeader, "true"))
}

func (a *API) dataplaneBootstrap(c *grpcserver.Call, q *pbdataplane.GetEnvoyBootstrapParamsRequest) (*pbdataplane.GetEnvoyBootstrapParamsResponse, error) {
	name := ProxyName{Node: q.GetNodeName(), NodeID: q.GetNodeId(), ID: q.ProxyId}
	if name.ID == "" {
		//nolint:staticcheck // what older dataplanes send
		name.ID = q.GetServiceId()
	}
	c.SetAuditFields(map[string]string{"proxy_id": name.ID, "node": name.Node + name.NodeID})
	var err error
	if name.Scope, err = tenancy.Parse(q.Partition, q.Namespace); err != nil {
		return nil, err
	}
	i, err := a.Catalog.Proxy(c.Context(), c.Caller, name)
	if err != nil {
		return nil, err
	}
	out := &pbdataplane.GetEnvoyBootstrapParamsResponse{
		//nolint:staticcheck // what older dataplanes read
		Service:  i.Identity(),
		Identity: i.Identity(), Namespace: i.Namespace, Partition: i.Partition,
		Datacenter: a.Catalog.Datacenter, NodeName: i.Node, Config: &structpb.Struct{},
	}
	text, err := json.Marshal(envoyvalidate.RemoveInvalid(i.Proxy.Config))
	if err == nil && i.Proxy.Config != nil {
		err = out.Config.UnmarshalJSON(text)
	}
	if err != nil {
		return nil, err
	}
	out.AccessLogs = envoyconfig.AdminLogs(i.Proxy.AccessLogs)
	header := metadata.Pairs(envoyconfig.KindHeader, string(i.Kind), envoyconfig.FailureLogHeader, "true", envoyconfig.LogResetsHeader, "true")
	if err := c.SetHeader(header); err != nil {
		return nil, err
	}
	return out, offerDirectCluster(c, &i.Service)
}

// offerDirectCluster sends the address of a TCP service, and that from which it is called.
func offerDirectCluster(c *grpcserver.Call, s *catalog.Service) error {
	protocol, _ := s.Proxy.Config["protocol"].(string)
	address := proxycfg.LocalAddress(&s.Proxy)
	if s.Kind != catalog.KindConnectProxy || proxycfg.ProtocolOf(protocol) != proxycfg.TCP || !address.IsValid() {
		return nil
	}
	header := metadata.Pairs(proxycfg.LocalAddressHeader, address.String())
	if source := proxycfg.LocalSourceOf(s); source.IsValid() {
		header.Set(proxycfg.LocalSourceHeader, source.String())
	}
	return c.SetHeader(header)
}

// dnsQuery returns errors as DNS responses, since DNS clients do not see gRPC errors.
func (a *API) dnsQuery(c *grpcserver.Call, q *pbdns.QueryRequest) (*pbdns.QueryResponse, error) {
	scope, err := tenancy.Parse(c.Header("x-consul-partition"), c.Header("x-consul-namespace"))
	if err != nil {
		scope = tenancy.Default // a name of no cluster is nowhere
	}
	client := dnsserver.Client{Token: c.Token, Scope: scope, From: c.From()}
	if client.Locality, err = a.Catalog.Store.Latest().LocalityOf(scope.Partition, client.From.String()); err != nil {
		return nil, err
	}
	msg, err := a.Names.Query(c.Context(), client, q.Msg, q.Protocol != pbdns.Protocol_PROTOCOL_UDP)
	return &pbdns.QueryResponse{Msg: msg}, err
}
