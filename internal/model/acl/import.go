package acl

import "github.com/lictor/lictor/internal/model/tenancy"

// MayImport reports whether c may read services exported by other partitions to the partition of s: this needs write on
// any service in s, or read on all services and nodes in s.
func (c Caller) MayImport(s tenancy.Scope) bool {
	c.SkipCheck()
	return c.Authorizer.mayImport(s)
}

func (a *Authorizer) mayImport(s tenancy.Scope) bool {
	if a.all {
		return true
	}
	for got := range a.rulesBelow(s, Service, "") {
		if grants(got, Write) {
			return true
		}
	}
	return a.allowedBelow(s, ServiceRead, "") && (a.allowedBelow(s, NodeRead, "") || a.allowedBelow(s.PartitionRoot(), NodeRead, ""))
}

// importDecision is a result of readsPeers.
type importDecision struct {
	partition string
	allowed   bool
}

// readsPeers reports whether the services that peers export to a partition are readable: with mayImport in any of its
// namespaces. Lists check this for every row, so the last result is kept.
func (a *Authorizer) readsPeers(partition string) bool {
	if last := a.imports.Load(); last != nil && last.partition == partition {
		return last.allowed
	}
	allowed := a.mayImport(tenancy.Scope{Partition: partition, Namespace: tenancy.DefaultName})
	for s := range a.namespaces(partition) {
		allowed = allowed || a.mayImport(s)
	}
	a.imports.Store(&importDecision{partition, allowed})
	return allowed
}
