package clusterdiag

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	// electionGrace covers two checks of autopilot. A new leader's first one can precede its contact with a follower.
	electionGrace = 5 * time.Second
	// membershipGrace is how long a server may take to catch up, to become a voter, or to leave.
	membershipGrace = 30 * time.Second
	// mismatchNotice is how long a server is reported after its state was replaced.
	mismatchNotice = 24 * time.Hour
	// recoveryNotice is how long a recovery is reported that has lost nothing.
	recoveryNotice = 24 * time.Hour
)

// ServerGrace returns how long a server with a gossip status may be unhealthy, or no voter, in a planned change.
func ServerGrace(status string, voter bool) time.Duration {
	switch {
	case status == autopilot.Alive.String() && voter:
		return electionGrace
	case status == autopilot.Alive.String(), status == autopilot.Leaving.String(), status == autopilot.Left.String():
		return membershipGrace
	}
	return 0
}

// ChangingServers returns the names of the servers whose health is not known yet, as after an election or while they join or leave.
func ChangingServers(facts *Facts) (names []string) {
	for i := range facts.Autopilot.Servers {
		if s := &facts.Autopilot.Servers[i]; isChanging(s, facts.Now) {
			names = append(names, s.Name)
		}
	}
	return names
}

func isChanging(s *autopilot.Server, now time.Time) bool {
	return (!s.Healthy || !s.Voter) && now.Sub(s.StableSince).Abs() < ServerGrace(s.Status.String(), s.Voter)
}

func ofServer(name string) finding.Subject {
	return finding.Subject{About: finding.AboutNode, Name: name, Scope: tenancy.Default}
}

// serverHealth reports unhealthy and removed servers. Without them it reports a cluster that cannot tolerate a failure.
func serverHealth(facts *Facts) (found []finding.Finding) {
	state := facts.Autopilot
	if state == nil {
		return nil
	}
	for i := range state.Servers {
		switch s := &state.Servers[i]; {
		case s.Log.Trouble != "":
			found = append(found, serverTrouble(s.Name, s.Log.Trouble, s.Log.DiskFull))
		case s.IsBelowFormat(state.FormatInUse):
			found = append(found, finding.New(finding.ServerTooOld, ofServer(s.Name), nil))
		case isChanging(s, facts.Now):
		case !s.Healthy:
			found = append(found, finding.New(finding.ServerUnhealthy, ofServer(s.Name), finding.Values{"status": s.Status}))
		case !s.Voter:
			found = append(found, finding.New(finding.ServerNotVoter, ofServer(s.Name), nil))
		}
	}

	changing := len(ChangingServers(facts)) > 0
	found = append(found, removedServers(facts, changing)...)
	if size := len(state.Servers); size > 1 && state.FailureTolerance() == 0 && len(found) == 0 && !changing {
		found = append(found, finding.New(finding.NoFailureTolerance, ofCluster, finding.Values{"servers": size}))
	}
	return found
}

func serverTrouble(server, trouble string, diskFull bool) finding.Finding {
	code := finding.ServerTrouble
	if diskFull {
		code = finding.ServerDiskFull
	}
	return finding.New(code, ofServer(server), finding.Values{"trouble": trouble})
}

// removedServers reports the failed servers that autopilot has removed. Gossip lists them for days, also after their replacement, so
// they count only while the cluster is smaller than at its creation, or has an even size.
func removedServers(facts *Facts, changing bool) (found []finding.Finding) {
	state := facts.Autopilot
	size := len(state.Servers)
	smaller := slices.ContainsFunc(state.Servers, func(s autopilot.Server) bool { return size < s.Expect })
	if !smaller && (size%2 == 1 || changing) {
		return nil
	}
	byName := func(a, b autopilot.Member) int { return cmp.Compare(a.Name, b.Name) }
	for _, m := range slices.SortedFunc(slices.Values(facts.Members), byName) {
		if m.Status == autopilot.Failed && state.Server(m.ID) == nil {
			found = append(found, finding.New(finding.ServerRemoved, ofServer(m.Name),
				finding.Values{"address": m.Address, "servers": size, "tolerance": state.FailureTolerance()}))
		}
	}
	return found
}

// differentStates reports the differences that the last comparison of the servers' states knew of.
func differentStates(facts *Facts) (found []finding.Finding) {
	if facts.States == nil {
		return nil
	}
	for _, s := range facts.States.Servers {
		switch {
		case s.Status == statecheck.Conflict && len(s.Tables) > 0:
			found = append(found, finding.New(finding.ServerDataDiffers, ofServer(s.Node),
				finding.Values{"tables": strings.Join(s.Tables, ", ")}))
		case facts.Now.Sub(s.LastMismatch) < mismatchNotice:
			f := finding.New(finding.ServerDataRepaired, ofServer(s.Node), nil)
			f.Last = s.LastMismatch
			if s.SavedState != "" {
				f.Remedy += ". The data before the repair is in " + s.SavedState + " on that server"
			}
			found = append(found, f)
		}
	}
	return found
}

func unsavedWrites(facts *Facts) []finding.Finding {
	if facts.Backup.Error == "" {
		return nil
	}
	return []finding.Finding{finding.New(finding.WritesNotSaved, ofCluster, finding.Values{"error": facts.Backup.Error})}
}

var recoverySources = map[string]string{
	recovery.FromSurvivor: "the log of a surviving server", recovery.FromSnapshot: "a snapshot", recovery.FromJournal: "the journal",
}

// lastRecovery reports a recovery until an operator deletes its key, or a complete one for a day. Any token with key:write can write
// that key, so no text of it reaches the finding.
func lastRecovery(facts *Facts) []finding.Finding {
	const layout = "2006-01-02 15:04:05 UTC"
	r := facts.Recovery
	if r.Time.IsZero() || recoverySources[r.From] == "" || r.Complete && facts.Now.Sub(r.Time) > recoveryNotice {
		return nil
	}
	period := "before that"
	if !r.MissingSince.IsZero() {
		period = "since " + r.MissingSince.UTC().Format(layout)
	}
	code := finding.RecoveryLostWrites
	if r.Complete {
		code = finding.RecoveryComplete
	}
	f := finding.New(code, ofCluster,
		finding.Values{"source": recoverySources[r.From], "time": r.Time.UTC().Format(layout), "period": period, "key": recovery.Key})
	f.Last = r.Time
	f.Key = r.Time.String()
	return []finding.Finding{f}
}

// differentVersions reports agents with another version than the most common one, and in a tie those whose version sorts first.
func differentVersions(facts *Facts) (found []finding.Finding) {
	const maxNames = 5
	all := facts.Versions
	releases := slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Or(len(all[b])-len(all[a]), cmp.Compare(b, a)) })
	if len(releases) < 2 {
		return nil
	}
	total := 0
	for _, names := range all {
		total += len(names)
	}
	others := "most"
	if common := len(all[releases[0]]); 2*common <= total {
		others = strconv.Itoa(common)
	}

	for _, release := range releases[1:] {
		names := all[release]
		agents := strings.Join(names[:min(maxNames, len(names))], ", ")
		if len(names) > maxNames {
			agents += ", …"
		}
		f := finding.New(finding.VersionsDiffer, ofCluster,
			finding.Values{"count": len(names), "release": release, "others": others, "common": releases[0], "agents": agents})
		f.Key = release
		found = append(found, f)
	}
	return found
}

func plaintextRPC(facts *Facts) []finding.Finding {
	if !facts.Plaintext {
		return nil
	}
	return []finding.Finding{finding.New(finding.RPCPlaintext, ofCluster, nil)}
}
