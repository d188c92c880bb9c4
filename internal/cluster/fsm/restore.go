package fsm

import (
	"fmt"
	"io"
)

// Restore implements raft.FSM. The content of the store is replaced in one step after the whole snapshot was read and
// its checksum verified. After an error the store is unchanged.
func (f *FSM) Restore(r io.ReadCloser) error {
	_, err := f.restore(r)
	return err
}

// restore implements Restore and returns the highest rowVersion in the snapshot.
func (f *FSM) restore(r io.Reader) (number uint64, err error) {
	next := f.store.Restore()
	err = eachRow(r, func(in *rowRecord) error {
		number = max(number, rowVersion(in.kind, in.row))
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
