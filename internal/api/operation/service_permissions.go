package operation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// RequireRegistration returns errs.Denied unless caller may register s in scope, in the catalog or at an agent.
func RequireRegistration(caller acl.Caller, scope tenancy.Scope, s *catalog.Service) error {
	for _, name := range s.Owners() {
		if err := caller.Require(scope, acl.ServiceWrite, name); err != nil {
			return err
		}
	}
	return requireKind(caller, scope, s.Kind)
}

// IsPersonProxy reports whether s is a proxy without a registration, whose name caller may call as. See decision 161.
func IsPersonProxy(caller acl.Caller, s *catalog.Service) bool {
	return s != nil && s.ID == "" && s.Kind == catalog.KindConnectProxy && caller.Token != nil &&
		caller.Allowed(s.Scope, acl.CallerWrite, s.Identity())
}

// RequireProxy returns errs.Denied unless caller may run the sidecar or gateway s, and so get its configuration.
func RequireProxy(caller acl.Caller, s *catalog.Service) error {
	if IsPersonProxy(caller, s) {
		return nil
	}
	if err := caller.Require(s.Scope, acl.ServiceWrite, s.Identity()); err != nil {
		return err
	}
	return requireKind(caller, s.Scope, s.Kind)
}

// requireKind requires more than service:write for a mesh gateway. One of any name gets the connections of other services, and every task
// may write some name. The other kinds get nothing unless a config entry has their name.
func requireKind(caller acl.Caller, scope tenancy.Scope, kind catalog.Kind) error {
	if kind != catalog.KindMeshGateway || caller.GatewayNeedsMeshWrite == nil {
		return nil
	}
	err := caller.Require(scope.PartitionRoot(), acl.MeshWrite, "")
	if err == nil || !caller.GatewayNeedsMeshWrite() {
		return nil
	}
	return fmt.Errorf("%w, which the token of a login needs for a mesh gateway: list its IAM role as mesh-gateway:SERVICE, or bind a "+
		`policy with mesh = "write" to it, and log in again; see docs/mesh/gateways.md#who-may-be-a-mesh-gateway`, err)
}

// gatewayNeedsMeshWrite is true for the token of a login, unless its auth method lists its role as a mesh gateway: a cluster that no
// controller has set up has no binding rule that grants mesh:write. Static tokens need only service:write, as in Consul.
func gatewayNeedsMeshWrite(tx *state.Tx, t *acl.Token) bool {
	if t.AuthMethod == "" || !t.Listed {
		return t.AuthMethod != ""
	}
	scope := tenancy.Scope{Partition: t.Partition, Namespace: cmp.Or(t.AuthMethodNamespace, t.Namespace)}
	method, err := tx.AuthMethod(nil, scope, t.AuthMethod)
	if err != nil || method == nil {
		return true
	}
	for _, entry := range taskrole.ListedIn(method.Config) {
		// A token has no account. Its service tells the role from one of the same name in another account.
		if strings.EqualFold(entry.Role.Name, t.Entity()) && slices.ContainsFunc(entry.Services, isMeshGatewayOf(t)) {
			return false
		}
	}
	return true
}

func isMeshGatewayOf(t *acl.Token) func(taskrole.Service) bool {
	return func(listed taskrole.Service) bool {
		return slices.ContainsFunc(t.ServiceIdentities, func(s acl.ServiceIdentity) bool {
			return listed == taskrole.NewService(s.ServiceName, t.Namespace, string(catalog.KindMeshGateway))
		})
	}
}
