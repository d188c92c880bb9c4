package raftnode

import (
	"errors"
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// nextData returns the position of the first byte of f at or after from that was written, or io.EOF. All bytes before it are
// zero. It returns from if the file system does not know.
func nextData(f *os.File, from int64) (int64, error) {
	at, err := f.Seek(from, unix.SEEK_DATA)
	if errors.Is(err, syscall.ENXIO) {
		return from, io.EOF
	}
	if err != nil {
		return from, nil
	}
	return at, nil
}
