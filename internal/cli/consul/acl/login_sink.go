package acl

import (
	"os"
	"path/filepath"

	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/command"
)

// openSink creates the directories of path and a temporary file for the secret. It is called before the login, so that
// an unwritable path creates no token.
func openSink(path string) (*atomicfile.File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, command.Errorf("%s is not a regular file", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	return atomicfile.Create(path)
}

// writeSink writes the secret and replaces the file at the path. The new file has mode 0600.
func writeSink(sink *atomicfile.File, secret string) error {
	if _, err := sink.WriteString(secret); err != nil {
		return err
	}
	return sink.Commit(0o600, false)
}
