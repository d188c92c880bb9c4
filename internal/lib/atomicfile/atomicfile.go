// Package atomicfile replaces files atomically: readers see the old or the new content, never a part of it.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

const (
	prefix  = ".tmp-"
	private = os.FileMode(0o600) // mode of a new file until Commit
)

// Unfinished reports whether a file name, without directory, is that of a temporary file from an interrupted write.
func Unfinished(name string) bool { return strings.HasPrefix(name, prefix) }

// Write atomically replaces the file at path with content. After an error the old file is unchanged. With durable the
// new file survives a power failure.
func Write(path string, mode os.FileMode, durable bool, content io.Reader) error {
	f, err := Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.Copy(f, content); err != nil {
		return err
	}
	return f.Commit(mode, durable)
}

// File is a temporary file that replaces a path on Commit. Only its owner can read it until then.
type File struct {
	*os.File
	path      string
	committed bool
}

// Create creates a temporary file in the directory of path. The caller must close it.
func Create(path string) (*File, error) {
	info, err := os.Stat(path)
	if target, _ := os.Readlink(path); strings.HasPrefix(target, "/proc/self/fd/") || err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path) // a rename would replace /dev/stdout with a regular file
	}
	f, err := os.CreateTemp(filepath.Dir(path), prefix+filepath.Base(path)+"-*")
	if err != nil {
		return nil, err
	}
	return &File{File: f, path: path}, nil
}

// Commit replaces the path with the written content. With durable the new file survives a power failure.
func (f *File) Commit(mode os.FileMode, durable bool) error {
	var err error
	if mode != private {
		err = f.Chmod(mode)
	}
	if err == nil && durable {
		err = f.Sync()
	}
	if err = errors.Join(err, f.File.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), f.path); err != nil {
		return err
	}
	f.committed = true
	if durable {
		return syncDir(filepath.Dir(f.path))
	}
	return nil
}

// Close deletes the temporary file unless Commit was successful.
func (f *File) Close() error {
	if f.committed {
		return nil
	}
	_ = f.File.Close() // Commit may have closed the file
	return os.Remove(f.Name())
}

// syncDir syncs a directory, if the file system supports that.
func syncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Sync(); err != nil && !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}
