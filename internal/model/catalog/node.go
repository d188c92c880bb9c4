// Package catalog is the domain of the catalog: nodes, service instances, and checks. It has no I/O and no clock.
package catalog

import "github.com/lictor/lictor/internal/model/tenancy"

// Node is a machine or task with services, in the default namespace of a partition. The name is unique there in any
// case.
type Node struct {
	ID              string // a UUID; "" for nodes without an agent
	Node            string
	Address         string
	Datacenter      string
	TaggedAddresses map[string]string
	Meta            map[string]string
	Locality        *Locality `json:",omitempty"`
	tenancy.Scope
	CreateIndex uint64
	ModifyIndex uint64
}
