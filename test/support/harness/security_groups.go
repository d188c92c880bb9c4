//go:build linux

package harness

import (
	"net/netip"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/lictor/lictor/internal/dev/awslocal/securitygroup"
	"github.com/lictor/lictor/test/support/controlplane"
)

func (s *System) startFirewall(t testing.TB) {
	t.Helper()
	Need(t, "nft")
	var err error
	s.Firewall, err = securitygroup.Start(s.AWS, s.VPC.Runner)
	Must(t, err)
	t.Cleanup(func() { Must(t, s.Firewall.Close()) })

	s.balancerGroup = s.VPC.CreateGroup("load-balancers")
	s.VPC.Authorize(controlplane.Rule{Group: s.balancerGroup, Protocol: "tcp", FromPort: 1, ToPort: 65535, CIDR: "0.0.0.0/0"})
}

// createGroup creates the service's own security group, which opens its port to the VPC and to load balancers.
func (v *Service) createGroup() {
	v.Group = v.system.VPC.CreateGroup(v.Name)
	if v.Spec().Port == 0 {
		return
	}
	v.OpenPort()
	for _, port := range v.Spec().OtherPorts {
		v.system.VPC.Authorize(v.portRule(port))
	}
	v.admitBalancers(v.Spec().Port)
}

// admitBalancers opens a port to load balancers, for good.
func (v *Service) admitBalancers(port int) {
	if _, admitted := v.balancerPorts.LoadOrStore(port, nil); !admitted {
		v.system.VPC.Authorize(controlplane.Rule{
			Group: v.Group, Protocol: "tcp", FromPort: port, ToPort: port, PeerGroup: v.system.balancerGroup,
		})
	}
}

// groups returns the security groups for the service's next tasks.
func (v *Service) groups() []string {
	switch {
	case !v.system.config.SecurityGroups:
		return nil
	case v.system.hasSidecar(v.Spec()):
		return []string{v.Group, v.system.MeshGroup}
	default:
		return []string{v.Group}
	}
}

// ClosePort revokes the rule that opens the service's port to the VPC. It needs Config.SecurityGroups. As on AWS, connections that
// are open stay open. Load balancers and the test's own process can still connect.
func (v *Service) ClosePort() { v.system.VPC.Revoke(v.portRule(v.Spec().Port)) }

// OpenPort undoes ClosePort.
func (v *Service) OpenPort() { v.system.VPC.Authorize(v.portRule(v.Spec().Port)) }

// RelayRule returns the module's rule that admits the servers at the tasks' sidecars. It needs Config.SecurityGroups.
func (s *System) RelayRule(t testing.TB) controlplane.Rule {
	t.Helper()
	out, err := s.ECS.DescribeServices(t.Context(), &ecs.DescribeServicesInput{
		Cluster: new(controlplane.Cluster), Services: []string{planeName},
	})
	Must(t, err)
	servers := out.Services[0].NetworkConfiguration.AwsvpcConfiguration.SecurityGroups[0]
	return controlplane.Rule{Group: s.MeshGroup, Protocol: "tcp", FromPort: 20000, ToPort: 20000, PeerGroup: servers}
}

func (v *Service) portRule(port int) controlplane.Rule {
	vpc := netip.MustParsePrefix(v.system.VPC.Network.Addr() + "/16").Masked()
	return controlplane.Rule{Group: v.Group, Protocol: "tcp", FromPort: port, ToPort: port, CIDR: vpc.String()}
}
