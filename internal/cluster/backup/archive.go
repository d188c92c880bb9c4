package backup

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/snapshot"
)

// errDamaged is returned only for content that has arrived completely.
var errDamaged = errors.New("the object is damaged")

// Archive is a complete snapshot in a temporary file. The caller closes it.
type Archive struct {
	Meta *raft.SnapshotMeta

	file *os.File
	size int64
}

// ReadArchive stores and verifies the archive in r.
func ReadArchive(dir string, r io.Reader) (*Archive, error) {
	file, err := tempFile(dir)
	if err != nil {
		return nil, err
	}

	a := &Archive{file: file}
	if a.size, err = io.Copy(file, r); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if a.Meta, err = snapshot.Read(a.reader(), io.Discard); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", errDamaged, err), file.Close())
	}
	return a, nil
}

// writeArchive returns the archive of a state with meta.Size bytes.
func writeArchive(dir string, meta *raft.SnapshotMeta, state io.Reader) (*Archive, error) {
	file, err := tempFile(dir)
	if err != nil {
		return nil, err
	}

	a := &Archive{Meta: meta, file: file}
	if err := snapshot.Write(file, meta, state); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if a.size, err = file.Seek(0, io.SeekCurrent); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return a, nil
}

func (a *Archive) reader() io.ReadSeeker { return io.NewSectionReader(a.file, 0, a.size) }

// Close releases the file, which is already deleted.
func (a *Archive) Close() { _ = a.file.Close() }

// state returns the snapshot of the state machine. The caller closes it.
func (a *Archive) state() io.ReadCloser {
	state, w := io.Pipe()
	go func() {
		_, err := snapshot.Read(a.reader(), w)
		w.CloseWithError(err)
	}()
	return state
}

// WithIndex returns the archive with another raft index, from which a cluster continues after the restore. The caller closes it.
func (a *Archive) WithIndex(index uint64) io.ReadCloser {
	meta := *a.Meta
	meta.Index = index
	out, w := io.Pipe()
	go func() {
		state := a.state()
		defer state.Close()
		w.CloseWithError(snapshot.Write(w, &meta, state))
	}()
	return out
}

// tempFile returns a file without a name, so that a crash leaves nothing behind.
func tempFile(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, "snapshot-*.tmp")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
