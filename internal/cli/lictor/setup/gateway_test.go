package setup

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/test/support/tier"
)

// registerGateway logs in with a role, and registers the service edge as a mesh gateway.
func (s *site) registerGateway(role string) error {
	s.t.Helper()
	s.become(role)
	var wanted authmethod.RequiredAudience
	_, err := s.client.Raw().Query("/v1/acl/login-audience/"+serviceMethod, &wanted, nil)
	s.must(err)
	in := awsiam.BearerInput{IncludeEntity: true, ServerIDHeaderValue: wanted.ServerID}
	bearer, _, err := awsiam.NewLoginToken(s.t.Context(), in, wanted)
	s.must(err)
	token, _, err := s.client.ACL().Login(&api.ACLLoginParams{AuthMethod: serviceMethod, BearerToken: bearer.Reveal()}, nil)
	s.must(err)

	node := &api.CatalogRegistration{Node: "tasks", Address: "127.0.0.1"}
	_, err = s.client.Catalog().Register(node, nil)
	s.must(err)
	node.Service = &api.AgentService{Kind: api.ServiceKindMeshGateway, ID: role, Service: "edge", Port: 8443}
	_, err = s.client.Catalog().Register(node, &api.WriteOptions{Token: token.SecretID})
	return err
}

func TestSetup_WhoMayBeAMeshGateway(t *testing.T) {
	tier.In(t, "ci:long")
	fixture := awslocal.Demo()
	roles := []string{"listed-gateway", "listed-service", "tagged-gateway", "tagged-service"}
	for _, name := range roles {
		role := awslocal.DemoServiceRole(name, "edge")
		if name == "tagged-gateway" || name == "listed-service" { // the tags of a listed role do not count
			role.Tags[taskrole.TagGatewayKind] = "mesh-gateway"
		}
		fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, role)
	}
	list := roleList{demoRoles + "listed-gateway": {"Mesh-Gateway:edge"}, demoRoles + "listed-service": {"edge"}}
	file := object{"accounts": []string{awslocal.DemoAccount}, "roles": list}
	withController := object{"server_id": reviewedID, "controllers": []object{{"role": demoRoles + "controller", "cluster": ecsARN}}}
	maps.Copy(withController, file)

	for _, tc := range []struct {
		name     string
		setUp    func(*site)
		gateways []string
	}{
		{name: "a file", setUp: func(s *site) { s.setup(file, "-yes") }, gateways: []string{"listed-gateway"}},
		{
			name: "a file with a controller", setUp: func(s *site) { s.setup(withController, "-yes") },
			gateways: []string{"listed-gateway", "tagged-gateway"},
		},
		{
			name: "the control plane", gateways: []string{"listed-gateway", "tagged-gateway"},
			setUp: func(s *site) {
				s.must(s.lead(controller.Embedded{RolePath: "/consul-ecs/", Trust: taskrole.Trust{Roles: list}}))
			},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newSite(t, fixture)
			tc.setUp(s)
			for _, role := range roles {
				err := s.registerGateway(role)
				allowed := slices.Contains(tc.gateways, role)
				if (err == nil) != allowed || err != nil && !strings.Contains(err.Error(), "mesh:write") {
					t.Errorf("SAFETY: the registration of %s = %v, want allowed = %t", role, err, allowed)
				}
			}
		})
	}
}
