package rules

import (
	"errors"
	"time"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// Clock offsets. AWS rejects signatures with an offset of five minutes, some services of fifteen.
const (
	clockWarning = time.Minute
	clockError   = 4 * time.Minute
)

// ownTask checks the settings of the task or the workstation.
func ownTask(r report, f *facts.Facts) {
	r = r.about(thisMachine)
	switch own := &f.Own; {
	case own.Variables.Err() == nil:
		r.ok("the sidecar's variables are valid")
	case own.Variables.Done():
		r.add(finding.OwnVariableInvalid, values{"error": own.Variables.Err()})
	case own.JSON.Err() == nil:
		r.ok("%s is valid", ecsconfig.EnvironmentVariable)
	case own.JSON.Done():
		r.add(finding.OwnConfigInvalid, values{"error": own.JSON.Err()})
	}

	switch own := &f.Own; {
	case own.NoMetadata != nil && own.Config != nil:
		r.add(finding.TaskMetadataMissing, values{"error": own.NoMetadata})
	case own.NoMetadata != nil:
		r.ok("not running in an ECS task: checking from this machine")
	case own.MetadataErr != nil:
		r.add(finding.TaskMetadataUnreadable, values{"error": own.MetadataErr})
	default:
		r.ok("task %s of %s", own.Task.ID(), own.Task.Family)
	}

	if f.Servers.Invalid != nil {
		r.fail(f.Servers.Invalid, "invalid connection settings for the servers")
	}
	if f.Agent.Invalid != nil {
		r.fail(f.Agent.Invalid, "invalid connection settings for the agent")
	}
}

func credentials(r report, f *facts.Facts) {
	r = r.about(thisMachine)
	_, err := f.AWS.Region.Get()
	switch missing := errors.Is(err, awscreds.ErrNoCredentials); {
	case err == nil:
		callerIdentity(r, f)
	case missing && f.Own.Task != nil:
		r.add(finding.TaskWithoutCredentials, values{"error": err})
	case missing && f.Options.Role != "":
		r.add(finding.CredentialsMissing, values{"error": err})
	case missing:
		r.skip(finding.SkippedForAWSAccess, "%v", inspect.WhyNoCredentials(err))
	case errors.Is(err, awscreds.ErrNoRegion):
		r.add(finding.RegionMissing, nil)
	default:
		r.add(finding.AWSConfigInvalid, values{"error": err})
	}
}

func callerIdentity(r report, f *facts.Facts) {
	caller, err := f.AWS.Caller.Get()
	if err != nil {
		r.fail(err, "sts:GetCallerIdentity failed in %s", f.AWS.Region.Value())
		return
	}
	r.ok("the credentials belong to %s", caller)
	if f.Own.Task != nil && f.OwnRole() == "" {
		r.add(finding.CredentialsOfUser, nil)
	}
}

// clock compares the local clock with those of the servers and of STS.
func clock(r report, f *facts.Facts) {
	r = r.about(thisMachine)
	compare := func(peer string, offset facts.Read[time.Duration]) {
		ahead, err := offset.Get()
		shown := ahead.Abs().Round(10 * time.Second) // the Date header has a resolution of one second
		v := values{"offset": shown, "direction": direction(ahead), "peer": peer}
		switch {
		case !offset.Done():
		case err != nil:
			r.skip(finding.SkippedAfterFailure, "%s did not return its time", peer)
		case ahead.Abs() >= clockError:
			r.add(finding.ClockFarOff, v)
		case ahead.Abs() >= clockWarning:
			r.add(finding.ClockOff, v)
		default:
			r.ok("the local clock is in sync with %s", peer)
		}
	}
	compare("the servers", f.Servers.Clock)
	compare("AWS", f.AWS.Clock)
}

func direction(ahead time.Duration) string {
	if ahead < 0 {
		return "behind"
	}
	return "ahead of"
}
