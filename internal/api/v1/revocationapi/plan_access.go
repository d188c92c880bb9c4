package revocationapi

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// serverService is the name under which the servers register themselves. No proxy represents it.
const serverService = "consul"

const replaceRoot = `replace the root with consul connect ca set-config -end-trust, as in the runbook "Replace the root"`

// obtainable is what outlasts the token that has requested it, apart from the certificates of services and peerings. The servers
// record none of it.
var obtainable = []struct {
	needs []acl.Permission // any of them
	revocation.Exposure
}{
	{[]acl.Permission{acl.CallerWrite}, revocation.Exposure{
		What:   "a certificate of a name in call_as, which the servers' relay no longer accepts from them, but which works inside the VPC",
		Remedy: "it expires within an hour; to end it sooner, run lictor revoke -force -service NAME with its -partition and -namespace",
	}},
	{[]acl.Permission{acl.MeshWrite, acl.OperatorWrite, acl.NodeWrite}, revocation.Exposure{
		What: "certificates of mesh gateways and client agents", Remedy: replaceRoot,
	}},
	{[]acl.Permission{acl.OperatorWrite}, revocation.Exposure{
		What:   "the CA's configuration, with a key or credentials that they have read or set",
		Remedy: "check it with consul connect ca get-config, and " + replaceRoot,
	}},
	{[]acl.Permission{acl.KeyringRead}, revocation.Exposure{
		What: "the gossip key", Remedy: `change it with consul keyring, as in the runbook "Rotate the gossip key"`,
	}},
	{[]acl.Permission{acl.KeyRead, acl.MeshWrite, acl.OperatorWrite, acl.ACLWrite}, revocation.Exposure{
		What:   "secrets in the key/value store, in auth methods, in checks, and in inline-certificate and jwt-provider entries",
		Remedy: `replace them, as in the runbook "Replace the other secrets"`,
	}},
	{[]acl.Permission{acl.ACLWrite}, revocation.Exposure{
		What: "another way to log in, through an auth method, binding rule, role or policy", Remedy: "look for it with lictor doctor -security",
	}},
	{[]acl.Permission{acl.IntentionWrite, acl.RoutingWrite, acl.ServiceWrite, acl.SessionWrite}, revocation.Exposure{
		What:   "changes to intentions, config entries, instances, prepared queries or sessions",
		Remedy: "search the audit log for their name, and undo what you do not want",
	}},
}

// access is what any of a person's tokens may do.
type access []*acl.Authorizer

func (a access) allowsSome(permissions ...acl.Permission) bool {
	return slices.ContainsFunc(a, func(authz *acl.Authorizer) bool { return slices.ContainsFunc(permissions, authz.AllowedSome) })
}

func (a access) allows(scope tenancy.Scope, p acl.Permission, name string) bool {
	return slices.ContainsFunc(a, func(authz *acl.Authorizer) bool { return authz.Allowed(scope, p, name) })
}

// accessOf returns the access of a person's logins. It is unlimited if there are none, since the servers keep nothing about an expired
// login, and if the person has had acl:write, with which they could grant themselves the rest. record may be nil.
func (a *API) accessOf(tx *state.Tx, logins []*acl.Token, record *people.Record) (access, revocation.AccessSource, error) {
	unlimited := access{acl.AllowAll()}
	if record != nil && len(record.Tokens)+len(record.Snapshots) > 0 {
		return unlimited, revocation.FromRecord, nil
	}
	if len(logins) == 0 {
		return unlimited, revocation.Assumed, nil
	}

	var all access
	for _, t := range logins {
		own, defaults, err := a.Resolver.Origins(tx, acl.Caller{AccessorID: t.AccessorID, Token: t})
		if err != nil {
			return nil, "", err
		}
		all = append(all, acl.Compile(operation.GrantsOf(own), operation.GrantsOf(defaults), acl.Defaults{Allow: a.Resolver.DefaultPolicyAllow}))
	}
	if all.allows(tenancy.Default, acl.ACLWrite, "") {
		all = unlimited
	}
	return all, revocation.FromLogins, nil
}

// exposures returns what a person with the access may have obtained, with the names that caller may read.
func exposures(tx *state.Tx, caller acl.Caller, a access) ([]revocation.Exposure, error) {
	found, err := certificateExposures(tx, caller, a)
	if err != nil {
		return nil, err
	}
	for _, o := range obtainable {
		if a.allowsSome(o.needs...) {
			found = append(found, o.Exposure)
		}
	}
	if a.allowsSome(acl.PeeringWrite, acl.OperatorWrite) {
		found = append(found, revocation.Exposure{
			What:   "a peering token, or a peering with a cluster of their own",
			Remedy: "check consul peering list in each partition, and end it with consul peering delete -name NAME",
		})
	}
	return found, nil
}

func certificateExposures(tx *state.Tx, caller acl.Caller, a access) ([]revocation.Exposure, error) {
	if !a.allowsSome(acl.ServiceWrite) {
		return nil, nil
	}
	lifetime, err := leafLifetime(tx)
	if err != nil || lifetime == 0 { // without a root there are no certificates
		return nil, err
	}
	instances, err := tx.InstancesWhere(func(i *catalog.Instance) bool {
		name := certificateName(i)
		return name != "" && name != serverService && a.allows(i.Scope, acl.ServiceWrite, name) &&
			caller.Authorizer.Allowed(i.Scope, acl.ServiceRead, name)
	})
	if err != nil {
		return nil, err
	}
	services := map[string]revocation.Service{}
	for _, i := range instances {
		s := serviceIn(i.Scope, certificateName(i))
		services[s.String()] = s
	}

	var found []revocation.Exposure
	for _, name := range slices.Sorted(maps.Keys(services))[:min(len(services), maxLeftovers)] {
		found = append(found, revocation.Exposure{What: "a certificate of " + name, Remedy: revokeCommand(services[name])})
	}
	return append(found, revocation.Exposure{
		What: fmt.Sprintf("a certificate of any other service, even one that is not registered; certificates last up to %.0f hours",
			(lifetime + time.Hour - 1).Truncate(time.Hour).Hours()),
		Remedy: "lictor revoke -force -service NAME -partition PARTITION -namespace NAMESPACE; for all services at once, " + replaceRoot,
	}), nil
}

// revokeCommand names the scope even if it is the default one, since CONSUL_NAMESPACE and CONSUL_PARTITION may select another.
func revokeCommand(s revocation.Service) string {
	return shellquote.Command("lictor", "revoke", "-service", s.Name, "-partition", s.Partition, "-namespace", s.Namespace)
}
