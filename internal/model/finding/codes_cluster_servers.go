package finding

// Findings about the servers.
var (
	NoQuorum = define(Definition{
		Code: "no-quorum", Group: "servers", Severity: Error, Permission: ReadOperator,
		Headline: "The servers have no quorum",
		What: "There is no quorum, because {down} of {all} servers do not respond: {servers}. " +
			"Calls between running tasks continue; new tasks cannot start, and nothing can be changed",
		Remedy: "restart at least {missing} of these servers with their existing data directories, " +
			"or make them reachable at these addresses. " +
			"If their data is lost, follow docs/operate/runbooks.md#when-most-servers-are-lost-for-good",
		Command: "consul operator raft list-peers -stale",

		ExplainedBy: anywhere(ServerCertificateRejected),
	})
	ServersDown = define(Definition{
		Code: "servers-down", Group: "servers", Severity: Error, Permission: ReadOperator,
		Headline: "Servers do not respond",
		What:     "{down} of {all} servers are not responding: {servers}. The others still have a quorum",
		Remedy:   "restart these servers, and remove those that will not return",
		Command:  "consul operator raft list-peers -stale",

		ExplainedBy: anywhere(ServerCertificateRejected),
	})
	ServerTrouble = define(Definition{
		Code: "server-trouble", Group: "servers", Severity: Error, Cause: "server-trouble", Permission: ReadOperator,
		Headline: "Server {name} has a problem",
		What:     "Server {name} has a problem: {trouble}",
		Remedy:   "check its log",
	})
	ServerDiskFull = define(Definition{
		Code: "server-disk-full", Group: "servers", Severity: Error, Cause: "server-trouble", Permission: ReadOperator,
		Headline: "The disk of server {name} is full",
		What:     "Server {name} has a problem: {trouble}",
		Remedy:   "free space in its data_dir, or enlarge the volume",
	})
	ServerTooOld = define(Definition{
		Code: "server-too-old", Group: "servers", Severity: Error, Permission: ReadOperator,
		Headline: "Server {name} is too old",
		What:     "Server {name} runs a release that is too old for the cluster's data format",
		Remedy:   "upgrade it",
		Command:  "consul operator autopilot state",
	})
	ServerUnhealthy = define(Definition{
		Code: "server-unhealthy", Group: "servers", Severity: Error, Permission: ReadOperator,
		Headline: "Server {name} is unhealthy",
		What:     "Server {name} is unhealthy or lags behind the leader (gossip status: {status})",
		Remedy:   "check the server's log; if the server is gone for good, remove it from the cluster",
		Command:  "consul operator autopilot state",

		Threshold: "It appears after 5 s. A server has 30 s to join or leave",
	})
	ServerNotVoter = define(Definition{
		Code: "server-not-voter", Group: "servers", Severity: Warning, Permission: ReadOperator,
		Headline: "Server {name} is not a voter",
		What:     "Server {name} is not a voter",
		Remedy:   "it becomes a voter after the stabilization time",
		Command:  "consul operator autopilot state",
	})
	ServerRemoved = define(Definition{
		Code: "server-removed", Group: "servers", Severity: Error, Cause: "server-removed", Permission: ReadOperator,
		Headline: "Server {name} has failed",
		What: "Server {name} has failed at {address}, and was removed from the Raft peers. " +
			"Servers left: {servers}, with a failure tolerance of {tolerance}",
		Remedy: "check its log, and restart or replace it. If it is not meant to return, remove it with 'consul force-leave'",

		Threshold: "It lasts while the number of servers is even or below bootstrap_expect, for up to reconnect_timeout",
	})
	NoFailureTolerance = define(Definition{
		Code: "no-failure-tolerance", Group: "servers", Severity: Warning, Permission: ReadOperator,
		Headline: "No server may fail",
		What:     "The cluster of {servers} servers cannot tolerate a server failure",
		Remedy:   "run three or five servers",
	})
	ServerDataDiffers = define(Definition{
		Code: "server-data-differs", Group: "servers", Severity: Error, Permission: ReadOperator,
		Headline: "Server {name} has different data",
		What: "The data on server {name} differs from that on other servers (in {tables}). " +
			"It cannot be repaired automatically, because no majority of servers has the same data",
		Remedy:  "restore a snapshot taken from the server with the correct data (see docs/operate/runbooks.md#servers-with-different-states)",
		Command: "consul operator raft verify",
	})
	ServerDataRepaired = define(Definition{
		Code: "server-data-repaired", Group: "servers", Severity: Warning, Permission: ReadOperator,
		Headline: "Server {name} had different data",
		What:     "The data on server {name} differed from that on the majority of servers",
		Remedy: "the data is repaired automatically. Check the server's memory and disk for faults, " +
			"and file a bug with the leader's log output",
		Command: "consul operator raft verify",
	})
	WritesNotSaved = define(Definition{
		Code: "writes-not-saved", Group: "servers", Severity: Error, Permission: ReadOperator,
		Headline: "The servers cannot save writes in their bucket",
		What: "The servers cannot save writes in their bucket: {error}. Calls, logins and new tasks are not affected. " +
			"Other writes take effect but get an error, and no lock can be acquired",
		Remedy: "keep the servers running: only they have these writes, and no new one can join. " +
			"Check their way to S3, the bucket's policy and its KMS key. They save everything as soon as S3 accepts it",
	})
	RecoveryComplete = define(Definition{
		Code: "recovery-complete", Group: "recoveries", Severity: Warning, Permission: ReadOperator,
		Headline: "The servers have recovered from the loss of their majority",
		What:     "The servers lost their majority, and recovered from {source} at {time}. No acknowledged write is missing",
		Remedy: "repeat any write {period} that got the error \"in force, but not yet safe\": it may be undone, also a denial. " +
			"Find out in ECS why the tasks stopped. This warning ends after a day, " +
			"or when you remove it in the default partition and namespace",
		Command: "consul kv delete {key}",
	})
	RecoveryLostWrites = define(Definition{
		Code: "recovery-lost-writes", Group: "recoveries", Severity: Warning, Permission: ReadOperator,
		Headline: "A recovery of the servers may have lost writes",
		What:     "The servers lost their majority, and recovered from {source} at {time}. Writes {period} may be missing",
		Remedy: "repeat the changes of that time, which the audit log lists: revoked tokens and deleted intentions may be back. " +
			"Then remove this warning, in the default partition and namespace",
		Command: "consul kv delete {key}",
	})
	VersionsDiffer = define(Definition{
		Code: "versions-differ", Group: "versions", Severity: Warning, Permission: ReadOperator,
		Headline: "Some agents run {release}",
		What:     "{count} of the agents run {release}, while {others} run {common}. Affected agents: {agents}",
		Remedy:   "upgrade all agents to the same release (see docs/operate/upgrades.md)",
		Command:  "consul members -detailed",
	})
	RPCPlaintext = define(Definition{
		Code: "rpc-plaintext", Group: "security", Severity: Warning, Permission: ReadOperator,
		Headline: "The RPC port accepts plaintext",
		What:     "This server's RPC port accepts plaintext, so anyone who can reach it can act as a server",
		Remedy:   "once all agents use TLS, set tls.internal_rpc.verify_incoming: docs/operate/cluster.md",
	})
)

// Findings about the certificates of the servers and of the mesh CA.
var (
	RootExpires = define(Definition{
		Code: "root-expires", Group: "certificates", Severity: Warning, Permission: Public,
		Headline: "The root certificate of the mesh CA expires soon",
		What:     "The root certificate of the mesh CA expires at {time}",
		Remedy:   "rotate the root certificate (see docs/mesh/certificates.md)",
		Command:  "consul connect ca set-config -config-file ca.json",

		Threshold: "It appears 30 days before",
	})
	RootExpired = define(Definition{
		Code: "root-expired", Group: "certificates", Severity: Error, Permission: Public,
		Headline: "The root certificate of the mesh CA has expired",
		What:     "The root certificate of the mesh CA expired at {time}",
		Remedy:   "rotate the root certificate (see docs/mesh/certificates.md)",
		Command:  "consul connect ca set-config -config-file ca.json",
	})
	ServerCertificateExpires = define(Definition{
		Code: "server-certificate-expires", Group: "certificates", Severity: Warning, Permission: ReadOperator,
		Headline: "This server's certificate {purpose} expires soon",
		What:     "This server's certificate {purpose} expires at {time}",
		Remedy:   "replace the file, and reload",
		Command:  "consul reload",

		Threshold: "It appears 30 days before",
	})
	ServerCertificateExpired = define(Definition{
		Code: "server-certificate-expired", Group: "certificates", Severity: Error, Permission: ReadOperator,
		Headline: "This server's certificate {purpose} has expired",
		What:     "This server's certificate {purpose} expired at {time}",
		Remedy:   "replace the file, and reload",
		Command:  "consul reload",
	})
	CAProviderFails = define(Definition{
		Code: "ca-provider-fails", Group: "certificates", Severity: Error, Permission: ReadOperator,
		Headline: "The provider of the mesh CA fails",
		What: "Tasks can start for another {hours} h {minutes} min, until {time}, and then all certificates expire. " +
			"Server {server} cannot use the CA provider {provider}: {error}",
		Remedy: "repair the provider, or set other settings with consul connect ca set-config; " +
			"until then do not restart servers, whose intermediate certificates are only in memory",
		Command: "consul connect ca rotation",
	})
	CACannotSign = define(Definition{
		Code: "ca-cannot-sign", Group: "certificates", Severity: Error, Permission: ReadOperator,
		Headline: "The provider of the mesh CA fails",
		What:     "No server can sign certificates, so no task can start. Server {server} cannot use the CA provider {provider}: {error}",
		Remedy:   "repair the provider, or set other settings with consul connect ca set-config",
		Command:  "consul connect ca rotation",
	})
	CARotationWaits = define(Definition{
		Code: "ca-rotation-waits", Group: "certificates", Severity: Warning, Permission: ReadOperator,
		Headline: "A rotation of the mesh CA is waiting",
		What:     "The rotation of the mesh CA is in the phase {phase} since {time}, with {count} behind ({kinds})",
		Remedy:   "repair or stop what is behind, or use the command's -continue or -cancel",
		Command:  "consul connect ca rotation",
	})
)
