package recovery

import "time"

// BackupPath is the route of Backup.
const BackupPath = "/v1/operator/backup"

// Backup is the state of the uploads to the bucket, in the leader's memory.
type Backup struct {
	Enabled      bool      // the servers save their data in a bucket, as those of the module control-plane do
	DueIndex     uint64    // raft index up to which writes wait for the bucket
	SavedIndex   uint64    // raft index up to which the bucket has all writes; 0 while this leader does not know
	SnapshotTime time.Time `json:",omitzero"`  // when the newest snapshot in the bucket was taken
	Error        string    `json:",omitempty"` // why uploads have been failing for some seconds
}

// PreferReport is the value of the header Prefer (RFC 7240) with which a restore returns a RestoreReport.
const PreferReport = "return=representation"

// RestoreReport is the effect of a restore on access.
type RestoreReport struct {
	Admitted []string // who gets access that the current data does not give, for people
	Kept     []string `json:",omitempty"` // what is not restored apart from revocations, for people
}
