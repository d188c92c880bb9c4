package ecsconfig

import "testing"

// Complete configurations from the published Terraform modules.
const (
	moduleService = `{"bootstrapDir":"/consul","consulLogin":{"enabled":true,"method":"iam-ecs-service-token"},
"consulServers":{"defaults":{"caCertFile":"","tls":true,"tlsServerName":""},"grpc":{"port":8503},"hosts":"consul.internal","http":{"https":true,"port":8501},"skipServerWatch":false},
"healthSyncContainers":["shop"],"proxy":{"healthCheckPort":22000,"publicListenerPort":20000,"upstreams":[{"destinationName":"stock","localBindPort":1234}]},
"service":{"meta":null,"name":"shop","namespace":"","partition":"","port":9090,"tags":[]},
"transparentProxy":{"consulDNS":{"enabled":false},"enabled":false,"excludeInboundPorts":[],"excludeOutboundCIDRs":[],"excludeOutboundPorts":[],"excludeUIDs":[]}}`
	moduleGateway = `{"bootstrapDir":"/consul","consulLogin":{},"consulServers":{"defaults":{"tls":false,"tlsServerName":""},"grpc":{"port":8502},"hosts":"10.0.0.1","http":{"https":false,"port":8500},"skipServerWatch":true},
"gateway":{"kind":"api-gateway","lanAddress":{"address":"","port":8443},"meta":{},"name":"edge","namespace":"default","partition":"team","tags":[],"wanAddress":{"address":"","port":8443}},
"healthSyncContainers":[],"transparentProxy":{"consulDNS":{"enabled":false},"enabled":false,"excludeInboundPorts":null,"excludeOutboundCIDRs":null,"excludeOutboundPorts":null,"excludeUIDs":null}}`
	moduleController = `{"bootstrapDir":"/consul","consulServers":{"defaults":{"tls":true,"tlsServerName":"server.dc1.consul"},"grpc":{"port":8503},"hosts":"consul.internal","http":{"https":true,"port":8501},"skipServerWatch":false},
"controller":{"iamRolePath":"/consul-ecs/","partition":"team","partitionsEnabled":true}}`
)

func TestConfig_Dataplane(t *testing.T) {
	const alone = `"consulServers":{"hosts":"s1"}`
	const servers = alone + `,"transparentProxy":{"enabled":false}`
	for _, tc := range []struct {
		name, text string
		dataplane  bool
	}{
		{"a service of the published module", moduleService, true},
		{"a gateway of the published module", moduleGateway, true},
		{"the controller of the published module", moduleController, true},
		{"the documents' task", `{"bootstrapDir":"/consul","consulHTTPAddr":"https://c:8501","consulLogin":{"enabled":true}}`, false},
		{"servers of agents", `{"bootstrapDir":"/consul","service":{"port":1},` + alone + `}`, false},
		{"servers of agents, and nulls", `{"bootstrapDir":"/consul","controller":null,` + alone + `}`, false},
		{"servers of a mesh gateway beside an agent", `{"bootstrapDir":"/consul","gateway":{"kind":"mesh-gateway"},` + alone + `}`, false},
		{"servers of another gateway", `{"bootstrapDir":"/consul","gateway":{"kind":"terminating-gateway"},` + alone + `}`, true},
		{"redirection that is left on", `{"bootstrapDir":"/consul","transparentProxy":{},` + alone + `}`, true},
		{"neither says where servers are", `{"bootstrapDir":"/consul"}`, false},
		{"servers beside an address", `{"bootstrapDir":"/consul","consulHTTPAddr":"https://c:8501",` + servers + `}`, false},
		{"servers beside a CA file of agents", `{"bootstrapDir":"/consul","consulCACertFile":"/consul/ca.pem",` + servers + `}`, false},
		{"servers beside checks that an agent runs", `{"bootstrapDir":"/consul","service":{"port":1,"checks":[{"ttl":"1s"}]},` + servers + `}`, false},
		{"servers beside flags of consul login", `{"bootstrapDir":"/consul","consulLogin":{"extraLoginFlags":["-partition","p"]},` + servers + `}`, false},
	} {
		if c, err := from(tc.text); err != nil || c.Dataplane != tc.dataplane {
			t.Errorf("%s: %+v, %v", tc.name, c, err)
		}
	}
}

func TestServers_Defaults(t *testing.T) {
	off := false
	c, err := FromEnv(func(name string) string {
		return map[string]string{
			"CONSUL_HTTPS_CACERT_PEM": "for https", "CONSUL_GRPC_CACERT_PEM": "for grpc",
			EnvironmentVariable: `{"bootstrapDir":"/c","consulServers":{"hosts":"s","defaults":{"tls":false,"caCertFile":"/both","tlsServerName":"both"},
"http":{"caCertFile":"/http"},"grpc":{"tls":true,"tlsServerName":"grpc"}},"transparentProxy":{"enabled":false},"proxy":{"healthCheckPort":1}}`,
		}[name]
	})
	if err != nil {
		t.Fatal(err)
	}
	s := c.ConsulServers
	if s.GRPC != (ServerTLS{Port: 8503, CACertFile: "/both", TLS: s.GRPC.TLS, TLSServerName: "grpc"}) || !s.GRPC.Secure() || s.Defaults.Secure() {
		t.Errorf("gRPC: %+v", s.GRPC)
	}
	// Only the setting https enables TLS for HTTP.
	if c.ConsulHTTPAddr != "https://s:8501" || s.HTTP.CACertFile != "/http" || s.HTTP.TLSServerName != "both" || c.HTTPSCA != "for https" || c.GRPCCA != "for grpc" {
		t.Errorf("HTTP: %s %+v", c.ConsulHTTPAddr, s.HTTP)
	}
	if c.ReadyPort() != 1 || (&Config{Gateway: &Gateway{}}).ReadyPort() != 22000 {
		t.Error("ready port")
	}
	if (&TransparentProxy{}).Off() || !(&TransparentProxy{Enabled: &off}).Off() {
		t.Error("redirection is on unless it is turned off")
	}
}

func TestParse_PortZeroIsTheDefault(t *testing.T) {
	const servers = `{"bootstrapDir":"/c","transparentProxy":{},"consulServers":{"hosts":"[::1]","http":{"port":0},"grpc":{"port":0}},`
	for _, more := range []string{
		`"gateway":{"kind":"mesh-gateway","healthCheckPort":0,"lanAddress":{"port":0},"wanAddress":{"port":0}}}`,
		`"proxy":{"healthCheckPort":0,"publicListenerPort":0}}`,
	} {
		c, err := from(servers + more)
		if err != nil {
			t.Fatal(err)
		}
		if s := c.ConsulServers; c.ReadyPort() != 22000 || c.Proxy.PublicListenerPort != 20000 || s.HTTP.Port != 8501 || s.GRPC.Port != 8503 {
			t.Errorf("%s: got %+v with %+v, want the default ports", more, c, s)
		}
	}
}

func TestParse_UnusedHostsAreAccepted(t *testing.T) {
	if _, err := from(`{"bootstrapDir":"/c","consulHTTPAddr":"https://c:8501","consulServers":{"hosts":"https://c"}}`); err != nil {
		t.Error(err)
	}
}
