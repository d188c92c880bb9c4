package acl

import (
	"slices"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Resource is the kind of object that a rule applies to, named as in the rule language and in errors.
type Resource uint8

// The resources. Servers exchange their numbers: add new ones at the end.
const (
	ACL Resource = iota
	Agent
	Event
	Identity
	Intention
	Key
	Keyring
	Mesh
	Node
	Operator
	Peering
	Query
	Service
	Session
	Controller // the operations of the controller of an ECS cluster, by the cluster's ARN
	Revocation // revoking the tasks and services of a namespace
	Routing    // the config entries of a namespace, without the fields that give access to a proxy's credentials
	Secrets    // no permission, only a deny rule: see Authorizer.HidesSecrets
	CallerName // calling other services under a name, also through the servers' relay; see decision 161
	numResources
)

// The partition and the namespace themselves, for "policy" directly inside their blocks. ManagesNamespace uses the
// namespace's; the partition's has no effect, since partitions need the operator permission.
const (
	partitionObject = numResources + iota
	namespaceObject
	numTables
)

var resourceNames = [numResources]string{
	"acl", "agent", "event", "identity", "intention", "key", "keyring", "mesh",
	"node", "operator", "peering", "query", "service", "session", "controller", "revocation", "routing", "secrets", "caller",
}

// String returns the word used in rules and denials.
func (r Resource) String() string { return resourceNames[r] }

// narrow reports whether r is a narrow alternative to Consul's permissions: an operation accepts either. Only a rule grants it.
// The default policy does not, because that would bypass the deny rules of existing policies. Nor does global-management,
// which has the broad permissions, and which older agents have to parse.
func (r Resource) narrow() bool {
	return r == Controller || r == Revocation || r == Routing || r == Secrets || r == CallerName
}

// fold returns the normalized name of an object of type r. Only keys, events and ECS clusters are case-sensitive.
func (r Resource) fold(name string) string {
	if r == Key || r == Event || r == Controller {
		return name
	}
	return tenancy.Fold(name)
}

// ResourceWords returns the words that ParseResource accepts.
func ResourceWords() []string { return slices.Clone(resourceNames[:]) }

// ParseResource returns the resource of a word, for the authorize endpoint.
func ParseResource(word string) (Resource, bool) {
	for i, name := range resourceNames {
		if name == word {
			return Resource(i), true
		}
	}
	return 0, false
}

// Access is the level of access in a rule or request. Higher levels include lower ones, except that Deny grants nothing
// and List exists only for keys.
type Access uint8

// The access levels, in rising order.
const (
	Unset Access = iota
	Deny
	Read
	List
	Write
)

var accessNames = [...]string{"", "deny", "read", "list", "write"}

// String returns the word of the rule language.
func (a Access) String() string { return accessNames[a] }

// Permission is a resource with an access level. WritePrefix requires write access to every name with the prefix, as
// for recursive deletes.
type Permission struct {
	Resource    Resource // kind of object, as a number
	Access      Access   // level of access, as a number
	WritePrefix bool     // write access to all keys with a prefix
}

// The permissions required by operations.
var (
	ACLRead        = Permission{Resource: ACL, Access: Read}
	ACLWrite       = Permission{Resource: ACL, Access: Write}
	AgentRead      = Permission{Resource: Agent, Access: Read}
	AgentWrite     = Permission{Resource: Agent, Access: Write}
	EventRead      = Permission{Resource: Event, Access: Read}
	EventWrite     = Permission{Resource: Event, Access: Write}
	IntentionRead  = Permission{Resource: Intention, Access: Read}
	IntentionWrite = Permission{Resource: Intention, Access: Write}
	KeyRead        = Permission{Resource: Key, Access: Read}
	KeyList        = Permission{Resource: Key, Access: List}
	KeyWrite       = Permission{Resource: Key, Access: Write}
	KeyringRead    = Permission{Resource: Keyring, Access: Read}
	KeyringWrite   = Permission{Resource: Keyring, Access: Write}
	MeshRead       = Permission{Resource: Mesh, Access: Read}
	MeshWrite      = Permission{Resource: Mesh, Access: Write}
	NodeRead       = Permission{Resource: Node, Access: Read}
	NodeWrite      = Permission{Resource: Node, Access: Write}
	OperatorRead   = Permission{Resource: Operator, Access: Read}
	OperatorWrite  = Permission{Resource: Operator, Access: Write}
	PeeringRead    = Permission{Resource: Peering, Access: Read}
	PeeringWrite   = Permission{Resource: Peering, Access: Write}
	ServiceRead    = Permission{Resource: Service, Access: Read}
	ServiceWrite   = Permission{Resource: Service, Access: Write}
	SessionRead    = Permission{Resource: Session, Access: Read}
	SessionWrite   = Permission{Resource: Session, Access: Write}

	// The narrow permissions. An operation that accepts one also has to accept a permission of global-management.
	ControllerWrite = Permission{Resource: Controller, Access: Write}
	RevocationWrite = Permission{Resource: Revocation, Access: Write}
	RoutingWrite    = Permission{Resource: Routing, Access: Write}

	// CallerWrite is narrow too, but the relay accepts nothing in its place.
	CallerWrite = Permission{Resource: CallerName, Access: Write}

	// RoutingWriteAll is RoutingWrite that, with the wildcard namespace, applies to every namespace of the partition.
	RoutingWriteAll = Permission{Resource: Routing, Access: Write, WritePrefix: true}

	// KeyWritePrefix is KeyWrite on every key with the prefix. The permissions below are similar: a caller may know
	// that an object does not exist if it may read all objects of the kind.
	KeyWritePrefix    = Permission{Resource: Key, Access: Write, WritePrefix: true}
	NodeWritePrefix   = Permission{Resource: Node, Access: Write, WritePrefix: true}
	KeyReadPrefix     = Permission{Resource: Key, Access: Read, WritePrefix: true}
	ServiceReadPrefix = Permission{Resource: Service, Access: Read, WritePrefix: true}
)

// String returns "resource:access" as in errors.
func (p Permission) String() string { return p.Resource.String() + ":" + p.Access.String() }

// exists reports whether p is a valid combination.
func (p Permission) exists() bool {
	return p.Resource < numResources && p.Resource != Secrets && p.Access >= Read && p.Access <= Write &&
		(p.Access != List || p.Resource == Key)
}
