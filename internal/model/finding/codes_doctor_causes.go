package finding

import "slices"

// The relations of the doctor's rows. An effect is shown without its remedy, so a relation has to be near certain. A finding about a
// role, a secret or a task definition is at the services in its field Affects.
var (
	// stopsTasks are the effects at a service whose newest task does not run, or has no proxy.
	stopsTasks = atSubject(CrashLoop, TasksMissing, TasksNotRegistered, CalledStopped, CalledUnknown, ProxyHasNoInstance)

	// preventsJoin are the effects of a mistake with which a task cannot start, reach the servers, or log in.
	preventsJoin = slices.Concat(stopsTasks, atSubject(
		TaskNotInCatalog, ProxyNotStarted, ProxyNotRegistered, ProxyContainerUnhealthy, ContainerExited, TasksKeepExiting,
		ProxyDisconnected,
	))

	// preventsConnections are the effects of a security group, on the way to the servers or to the proxy of an upstream.
	// Open connections outlast a rule, so a caller that makes new ones can seem to be the only one that fails.
	preventsConnections = slices.Concat(preventsJoin, []Relation{
		{Codes: []Code{ProxyUnreachable}, At: ListedCalls}, {Codes: []Code{CallerStarved}, At: ListedCallers},
	})

	// preventsLogin are the effects of a mistake in a role, which is also the subject of its test login.
	preventsLogin = slices.Concat(preventsJoin, atSubject(TestLoginDenied, TaskLoginDenied, ProxyTokenInvalid, ProxyTokenLacksPermission))

	// preventsAllLogins are the effects of a mistake in an auth method.
	preventsAllLogins = slices.Concat(preventsLogin, anywhere(TestLoginDenied, ProxyAuthMethodDeleted))

	// preventsStart are the effects of a secret that ECS cannot pass to a task.
	preventsStart = slices.Concat(preventsJoin, atSubject(StartSecretEmpty, StartMeshSecretMissing))

	// keepFailing are the findings that count the stops of which the doctor also reports the last.
	keepFailing = atSubject(CrashLoop, TasksKeepExiting, TasksOutOfMemory, TasksTurnUnhealthy)

	// notReplaced are the findings that say why no task has followed the last one.
	notReplaced = slices.Concat(keepFailing, atSubject(TasksMissing))

	// missingData is what servers lack after they have started empty.
	missingData = []Relation{{
		Codes: []Code{
			AuthMethodMissing, AuthMethodNotInPartition, SelectedPartitionMissing, TaskPartitionMissing, RoleNamespaceMissing,
			ControllerMissing, TestLoginDenied, TaskNotInCatalog, UpstreamWithoutIntention, LoginDenied, RequestRejected,
		},
		Groups: []string{"calls", "proxies", "controllers"},
		At:     Anywhere,
	}}
)

func anywhere(codes ...Code) []Relation { return []Relation{{Codes: codes, At: Anywhere}} }
