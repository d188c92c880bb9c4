package finding

const (
	readPeeringCommand   = "consul peering read -name {name} -partition {partition}"
	deletePeeringCommand = "consul peering delete -name {name} -partition {partition}"
	newPeeringToken      = "generate a new token in the peer cluster and establish the peering again in this cluster, " +
		"with the same peer names"
)

// Findings about a peering without a connection.
var (
	PeerNeverConnected = define(Definition{
		Code: "peer-never-connected", Group: "peerings", Severity: Error, Permission: ReadPeering,
		Headline: "Peer {name} has never connected",
		What:     "The connection to peer {name} is not established",
		Remedy:   "as for a peer that is disconnected, depending on the last error",
		Command:  readPeeringCommand,
	})
	PeerDoesNotDial = define(Definition{
		Code: "peer-does-not-dial", Group: "peerings", Severity: Error, Permission: ReadPeering,
		Headline: "Peer {name} is disconnected",
		What:     "Peer {name} does not respond, so its services are critical",
		Remedy: "check that the peer is up and can reach this cluster: 'consul peering read' on the peer shows the last error. " +
			"If this cluster has new addresses or was restored, or the peer was rebuilt, " +
			"generate a new token here and use it on the peer to establish the peering",
		Command: readPeeringCommand,
	})
	PeerUnreachable = define(Definition{
		Code: "peer-unreachable", Group: "peerings", Severity: Error, Permission: ReadPeering,
		Headline: "Peer {name} is disconnected",
		What:     "Peer {name} does not respond, so its services are critical",
		Remedy: "check that the servers of the other cluster are up and reachable. If they or their gateways have new addresses, " +
			newPeeringToken + ". If that cluster was rebuilt, delete the peering here first",
		Command: readPeeringCommand,
	})
	PeerDeniesCredentials = define(Definition{
		Code: "peer-denies-credentials", Group: "peerings", Severity: Error, Permission: ReadPeering,
		Headline: "Peer {name} is disconnected",
		What:     "Peer {name} refuses this cluster, so its services are critical",
		Remedy:   "the peer does not accept this cluster's peering credentials: " + newPeeringToken,
		Command:  readPeeringCommand,
	})
	PeeringInUse = define(Definition{
		Code: "peering-in-use", Group: "peerings", Severity: Error, Permission: ReadPeering,
		Headline: "Peer {name} is disconnected",
		What:     "Peer {name} refuses this cluster, so its services are critical",
		Remedy: "another cluster already uses this peering, probably because one was restored from the other's snapshot. " +
			"If this cluster is only a copy, delete the peering here, " +
			"which does not affect the original. If this cluster replaces the original, " + newPeeringToken,
		Command: readPeeringCommand,
	})
)

// Other findings about peerings.
var (
	PeeringDisabled = define(Definition{
		Code: "peering-disabled", Group: "peerings", Severity: Warning, Permission: ReadPeering,
		Headline: "Peering with {name} is disabled",
		What:     "Peering is disabled, so there are no calls from or to peer {name}",
		Remedy:   "set peering.enabled = true and connect.enabled = true on the servers, or delete the peering",
		Command:  deletePeeringCommand,
	})
	PeeringTerminated = define(Definition{
		Code: "peering-terminated", Group: "peerings", Severity: Error, Permission: ReadPeering,
		Headline: "Peer {name} has ended the peering",
		What:     "Peer {name} has deleted the peering or lost it in a snapshot restore, so its services are gone",
		Remedy:   "delete the peering here too, or establish it again with a new token",
		Command:  deletePeeringCommand,
	})
	PeerSharesTrustDomain = define(Definition{
		Code: "peer-shares-trust-domain", Group: "peerings", Severity: Error, Permission: ReadPeering,
		Headline: "Peer {name} cannot be called",
		What:     "Peer {name} cannot be called: it has the same trust domain as this cluster or another peer",
		Remedy: "if 'consul peering list' shows two peerings to the same remote partition, delete one. " +
			"Otherwise set a unique connect.ca_config.cluster_id on the peer's servers",
		Command: readPeeringCommand,
	})
	PeerServiceNotImported = define(Definition{
		Code: "peer-service-not-imported", Group: "peerings", Severity: Error, Permission: ReadPeering,
		Headline: "Peer {name} has a service that cannot be imported",
		What:     "Peer {name} exports a service that cannot be imported: {error}",
		Remedy: "export fewer services from the peer, or reduce the instances, tags or metadata of this service; " +
			"'consul peering read' lists all affected services",
		Command: readPeeringCommand,
	})
	PeerHasCopy = define(Definition{
		Code: "peer-has-copy", Group: "peerings", Severity: Warning, Permission: ReadPeering,
		Headline: "Peer {name} has a copy that tries to connect",
		What:     "A second cluster is trying to connect as peer {name}, and this cluster refuses it",
		Remedy: "a cluster restored from the peer's snapshot is using this peering: delete the peering in the restored cluster. " +
			"If the restored cluster replaces the peer, generate a new peering token in this cluster " +
			"and establish the peering from the restored cluster",
		Command: readPeeringCommand,
	})
)
