package fsm

import (
	"fmt"
	"io"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Restore implements raft.FSM. The content of the store is replaced in one step after the whole snapshot was read and
// its checksum verified. After an error the store is unchanged.
func (f *FSM) Restore(r io.ReadCloser) error {
	_, err := f.restore(r)
	return err
}

// restore implements Restore and returns the format version (see FormatVersion) that a server needs to restore the
// snapshot.
func (f *FSM) restore(r io.Reader) (number uint64, err error) {
	next := f.store.Restore()
	err = eachRow(r, func(in *rowRecord) error {
		number = max(number, in.kind, rowVersion(in.row))
		if in.inEnvelope {
			number = max(number, versionEnvelopes)
		}
		if err := checkSupported(in); err != nil {
			return err
		}
		return next.Put(in.row)
	})
	if err == nil {
		err = next.Commit()
	}
	if err != nil {
		next.Abort()
		return 0, fmt.Errorf("failed to restore snapshot: %w", err)
	}
	return number, nil
}

// rowVersion returns the minimum format version of servers to store a row without loss, which is the version of the
// command for this row.
func rowVersion(row any) uint64 {
	switch r := row.(type) {
	case *acl.Token:
		return tokensVersion(*r)
	case *acl.Policy:
		return PolicySet{Policy: *r}.minVersion()
	case *tenancy.Partition:
		return PartitionSet{Partition: *r}.minVersion()
	case *ca.Root:
		return rootVersion(r)
	case *ca.Rotation:
		return state.VersionExternalCA
	case *ca.Config:
		return CASet{Config: *r}.minVersion()
	case *state.Meta:
		if r.DerivedIPs {
			return max(r.Format, versionDerivedIPs)
		}
		return r.Format
	case *authmethod.Method:
		return AuthMethodSet{Method: *r}.minVersion()
	case *authmethod.UsedProof:
		return Login{Final: r.Final}.minVersion()
	case *authmethod.IAMEntity:
		return state.VersionIAMEntities
	case *catalog.Instance:
		return Register{Instance: r}.minVersion()
	case *configentry.Entry:
		return ConfigEntrySet{Entry: *r}.minVersion()
	case *observed.Call:
		return CallsObserve{Calls: []observed.Call{*r}}.minVersion()
	case *observed.Gap:
		return state.VersionObservedGaps
	case *observed.Link:
		return state.VersionObservedLinks
	case *state.TokenUse:
		return state.VersionTokenUses
	case *revocation.Record:
		return Revoke{Records: []revocation.Record{*r}}.minVersion()
	case *state.Deployment:
		return DeploymentsSet{Put: []state.Deployment{*r}}.minVersion()
	case *state.StoppingInstance:
		return state.VersionStopping
	case *silence.Silence:
		return state.VersionSilences
	case *people.Record:
		return state.VersionPeople
	case *peering.Peering:
		return PeeringSet{Peering: *r}.minVersion()
	case *peering.Import:
		return ImportSet{Import: *r}.minVersion()
	}
	return 0
}
