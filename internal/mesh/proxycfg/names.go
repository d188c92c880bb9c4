package proxycfg

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Keys in the Config of a task's proxy.
const (
	NamePortsKey = "name_ports" // the ports at which the task serves the name table
	OwnPortsKey  = "own_ports"  // the ports at which the application keeps the wildcard address
	OutsideKey   = "outside"    // "closed" if the application is not reachable past the proxy
	// PartialNamesKey is true if a published name that gains a port keeps its other ones. Plans assume that a task without
	// it withdraws the name. 0.7.0 requires it.
	PartialNamesKey = "partial_names"
)

// OutsideServiceConnect replaces "closed" at OutsideKey in a task with Service Connect, whose proxy forwards anybody's calls to 127.0.0.1.
const OutsideServiceConnect = "service-connect"

// Name is an entry of the name table, for one task.
type Name struct {
	Name    string
	Port    int
	Service string // for logs and reports
	// Socket is the Unix socket of the proxy's upstream for the service. It is empty if the task may not call the service,
	// or does not have the port.
	Socket string `json:",omitempty"`
	Own    bool   `json:",omitempty"` // see ToOwnTask
	Moving bool   `json:",omitempty"` // audit mode or the entry's Fallback is set, so the task reports connections that bypass the mesh
	// Earlier is the entry's Fallback: the name has an address without the table, even while DNS returns none.
	Earlier bool `json:",omitempty"`
	// Address is Upstream.NameAddress, if there is one. A proxy may listen only at Socket.
	Address netip.AddrPort `json:",omitzero"`
	// Denied is the service, if the task may not call it. The task reports such calls, since they reach no proxy.
	Denied configentry.Service `json:",omitzero"`
	// Fallback is Upstream.Fallback, if the earlier address of this name may get the calls.
	Fallback string `json:",omitempty"`
}

// TableID identifies the names, ports and services of a table.
func TableID(table []Name) string {
	sum := sha256.New()
	for _, n := range table {
		fmt.Fprintln(sum, n.Name, n.Port, n.Service)
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
}

// NameTask has the settings of a task that decide which names it publishes.
type NameTask struct {
	Service             configentry.Service
	NamePorts, OwnPorts []int
	Ports               map[string]int // of the application, by name; "" is the default port
	Closed              bool           // see OutsideKey
	PartialNames        bool           // see PartialNamesKey
}

// NewNameTask reads the registration of a sidecar. Invalid name ports count as none.
func NewNameTask(scope tenancy.Scope, p *catalog.Proxy) NameTask {
	t := NameTask{
		Service: configentry.Service{Name: tenancy.Fold(p.DestinationServiceName), Scope: scope},
		Ports:   map[string]int{"": p.LocalServicePort}, Closed: p.Config[OutsideKey] == "closed",
		PartialNames: p.Config[PartialNamesKey] == true,
	}
	for _, port := range p.LocalServicePorts {
		t.Ports[strings.ToLower(port.Name)] = port.Port
	}
	var settings struct{ NamePorts, OwnPorts []int }
	if p.Config[NamePortsKey] != nil && envoyconfig.Decode(p.Config, &settings) == nil {
		t.NamePorts, t.OwnPorts = settings.NamePorts, settings.OwnPorts
	}
	return t
}

// NameUse is what a task does with an entry of the name table.
type NameUse int

// A name with an entry other than ToMesh is published only if nothing else resolves it, and never without a ToMesh or ToOwnTask.
const (
	ToMesh        NameUse = iota
	ToOwnTask             // a name of the task's service at the application's port, where the application accepts the calls itself
	PortMissing           // the port is not a name port
	PortCollision         // the application has the port, and the name is for something else
)

// Use returns what the task does with an entry.
func (t *NameTask) Use(n *configentry.Name) NameUse {
	switch own := slices.Contains(t.OwnPorts, n.Port); {
	case own && n.Destination(t.Service.Partition) == t.Service && t.Ports[n.ServicePort] == n.Port:
		return ToOwnTask
	case own:
		return PortCollision
	case slices.Contains(t.NamePorts, n.Port):
		return ToMesh
	}
	return PortMissing
}

// FallsBack reports whether calls go to u.Fallback. Retention must have been applied: neither rebuilt servers nor a missing permission
// show that a service has no instances.
func (u *Upstream) FallsBack() bool {
	return u.Fallback != "" && !u.Hidden && !slices.ContainsFunc(u.Endpoints, func(e Endpoint) bool { return e.AcceptsCalls() })
}

const nameSocketPrefix = "@lictor-name-"

// IsNameSocket reports whether an address is a result of NameSocket.
func IsNameSocket(address string) bool { return strings.HasPrefix(address, nameSocketPrefix) }

// NameSocket returns the abstract Unix socket at which a proxy accepts the calls by name to a port of a service. It has a hash,
// because such an address has at most 107 bytes.
func NameSocket(to configentry.Service, port string) string {
	sum := sha256.Sum256([]byte(to.Partition + "/" + to.Namespace + "/" + to.Name + ":" + port))
	return nameSocketPrefix + hex.EncodeToString(sum[:16])
}
