//go:build linux

package harness

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/dev/awslocal/serviceconnect"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/realenvoy"
)

const (
	connectNamespace = "shop"
	connectPortName  = "main"
)

func (s *System) startServiceConnect(t testing.TB) {
	t.Helper()
	connect, err := serviceconnect.Start(s.AWS, s.VPC.Runner, serviceconnect.Options{Envoy: installed.Find("envoy")})
	Must(t, err)
	t.Cleanup(func() { Must(t, connect.Close()) })
}

// serviceConnect returns the configuration for CreateService or UpdateService, nil if the service neither has nor had Service Connect.
func (spec ServiceSpec) serviceConnect(t testing.TB, hadIt bool) *types.ServiceConnectConfiguration {
	t.Helper()
	switch {
	case !spec.ServiceConnect && hadIt:
		return &types.ServiceConnectConfiguration{Enabled: false}
	case !spec.ServiceConnect:
		return nil
	}
	Need(t, "nft", realenvoy.Path(t))

	configuration := &types.ServiceConnectConfiguration{Enabled: true, Namespace: new(connectNamespace)}
	if spec.Port != 0 && !spec.ClientOnly {
		configuration.Services = []types.ServiceConnectService{{
			PortName: new(connectPortName), DiscoveryName: &spec.Name,
			ClientAliases: []types.ServiceConnectClientAlias{{DnsName: &spec.Name, Port: new(int32(spec.Port))}},
		}}
	}
	return configuration
}

// portMapping returns the mapping of Port. Only Service Connect needs a name and a protocol.
func (spec ServiceSpec) portMapping() object {
	mapping := object{"containerPort": spec.Port}
	if !spec.ServiceConnect {
		return mapping
	}
	mapping["name"] = connectPortName
	if spec.protocol() != "tcp" {
		mapping["appProtocol"] = spec.protocol()
	}
	return mapping
}
