package attentionapi

import (
	"encoding/json"
	"strings"

	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (l *request) servers(c *Concern) error {
	if !l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		return nil
	}
	l.facts.States = l.StateReport()
	if l.Backup != nil {
		l.facts.Backup = l.Backup()
	}
	s, ok := l.AutopilotState()
	if !ok {
		c.partial = true
		c.Unknown = "the leader has no data on the health of the servers yet"
		return nil
	}
	l.facts.Autopilot = &s
	l.facts.Members = l.Members()
	if names := clusterdiag.ChangingServers(&l.facts); len(names) > 0 {
		c.partial = true // a problem from before an election may last
		c.Unknown = "the health of " + strings.Join(names, ", ") +
			" is not known yet, as after an election or while a server joins or leaves"
	}
	return nil
}

// recovery ignores another value than a record, since any token with key:write can write that key.
func (l *request) recovery(c *Concern) error {
	if !l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		return nil
	}
	pair, _, err := l.tx.KV(l.ws, tenancy.Default, recovery.Key)
	var r recovery.Record
	if pair != nil && json.Unmarshal(pair.Value, &r) == nil {
		l.facts.Recovery = r
	}
	return err
}

func (l *request) certificates(c *Concern) (err error) {
	l.facts.RootExpiry, err = activeRootEnd(l.tx, l.ws)
	if l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		l.facts.MeshCA = l.meshCAStatus()
		l.facts.Certificates = l.Certificates()
	}
	return err
}

// meshCAStatus returns nil unless there is a rotation or an external provider.
func (a *API) meshCAStatus() *meshca.Status {
	if a.MeshCA == nil {
		return nil
	}
	return a.MeshCA()
}

func (l *request) security(c *Concern) error {
	l.facts.Plaintext = l.hasPermission(c, tenancy.Default, acl.OperatorRead) && l.AcceptsPlaintext()
	return nil
}

func (l *request) versions(c *Concern) error {
	if l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		l.facts.Versions = l.Versions()
	}
	return nil
}

func (l *request) peerings(c *Concern) error {
	if !l.hasPermission(c, l.scope.PartitionRoot(), acl.PeeringRead) {
		return nil
	}
	l.facts.PeeringOff = l.PeeringOff
	all, err := l.tx.Peerings(l.ws, l.scope.Partition)
	for _, p := range all {
		fact := clusterdiag.Peering{Peering: p}
		if !l.PeeringOff {
			fact.Stream, _ = l.PeeringStatus(p.ID)
		}
		l.facts.Peerings = append(l.facts.Peerings, fact)
	}
	return err
}
