package attentionapi

import (
	"fmt"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/peering"
)

// peerings reports connections to other clusters that do not work.
func (l *request) peerings(c *Concern) error {
	if !l.hasPermission(c, l.scope.PartitionRoot(), acl.PeeringRead) {
		return nil
	}
	all, err := l.tx.Peerings(l.ws, l.scope.Partition)
	for _, p := range all {
		if l.PeeringOff {
			c.add(Item{
				Severity: Warning, About: "peering", Name: p.Name, Scope: p.Scope, Headline: "Peering with " + p.Name + " is disabled",
				What:    "Peering is disabled, so there are no calls from or to peer " + p.Name,
				Remedy:  "set peering.enabled = true and connect.enabled = true on the servers, or delete the peering",
				Command: shellquote.Command("consul", "peering", "delete", "-name", p.Name),
			})
			continue
		}
		status, _ := l.PeeringStatus(p.ID)
		item := Item{Severity: Failure, About: "peering", Name: p.Name, Scope: p.Scope}
		item.Command = shellquote.Command("consul", "peering", "read", "-name", p.Name)
		switch {
		case p.State == peering.Failing:
			item.Headline = "Peer " + p.Name + " is disconnected"
			item.What = fmt.Sprintf("Peer %s does not respond, so its services are critical", p.Name)
			if status.Failure.Cause != peering.Unreachable {
				item.What = fmt.Sprintf("Peer %s refuses this cluster, so its services are critical", p.Name)
			}
			item.Remedy = reconnect(p, status.Failure.Cause)
		case p.State == peering.Establishing && status.Silent:
			item.Headline = "Peer " + p.Name + " has never connected"
			item.What, item.Remedy = fmt.Sprintf("The connection to peer %s is not established", p.Name), reconnect(p, status.Failure.Cause)
		case p.State == peering.Terminated:
			item.Headline = "Peer " + p.Name + " has ended the peering"
			item.What = fmt.Sprintf("Peer %s has deleted the peering or lost it in a snapshot restore, so its services are gone", p.Name)
			item.Remedy = "delete the peering here too, or establish it again with a new token"
			item.Command = shellquote.Command("consul", "peering", "delete", "-name", p.Name)
		case p.State == peering.Active && status.SharedIdentity:
			item.Headline = "Peer " + p.Name + " cannot be called"
			item.What = fmt.Sprintf("Peer %s cannot be called: it has the same trust domain as this cluster or another peer", p.Name)
			item.Remedy = "if 'consul peering list' shows two peerings to the same remote partition, delete one. " +
				"Otherwise set a unique connect.ca_config.cluster_id on the peer's servers"
		case p.State == peering.Active && len(status.ImportErrors) > 0:
			item.Headline = "Peer " + p.Name + " has a service that cannot be imported"
			item.What = fmt.Sprintf("Peer %s exports a service that cannot be imported: %s", p.Name, status.ImportErrors[0])
			item.Remedy = "export fewer services from the peer, or reduce the instances, tags or metadata of this service; " +
				"'consul peering read' lists all affected services"
		case p.State == peering.Active && status.Copy:
			item.Headline = "Peer " + p.Name + " has a copy that tries to connect"
			item.Severity, item.What = Warning, fmt.Sprintf("A second cluster is trying to connect as peer %s, and this cluster refuses it", p.Name)
			item.Remedy = "a cluster restored from the peer's snapshot is using this peering: delete the peering in the restored cluster. " +
				"If the restored cluster replaces the peer, generate a new peering token in this cluster " +
				"and establish the peering from the restored cluster"
		default:
			continue
		}
		c.add(item)
	}
	return err
}

// reconnect returns the remedy for a peering without a connection.
func reconnect(p *peering.Peering, cause peering.Cause) string {
	const newToken = "generate a new token in the peer cluster and establish the peering again in this cluster, with the same peer names"
	switch {
	case p.Dialer == nil:
		return "check that the peer is up and can reach this cluster: 'consul peering read' on the peer shows the last error. " +
			"If this cluster has new addresses or was restored, or the peer was rebuilt, " +
			"generate a new token here and use it on the peer to establish the peering"
	case cause == peering.Refused:
		return "the peer does not accept this cluster's peering credentials: " + newToken
	case cause == peering.SecondDialer:
		return "another cluster already uses this peering, probably because one was restored from the other's snapshot. " +
			"If this cluster is only a copy, delete the peering here, " +
			"which does not affect the original. If this cluster replaces the original, " + newToken
	}
	return "check that the servers of the other cluster are up and reachable. If they or their gateways have new addresses, " +
		newToken + ". If that cluster was rebuilt, delete the peering here first"
}
