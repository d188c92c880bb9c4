//go:build ci || release

package upgrade

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// unpack extracts an archive. Each Raft log in it has 64 MiB, nearly all zeros, which tar would write to the disk.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	compressed, err := os.ReadFile(archive)
	must(t, err)
	content, err := gzip.NewReader(bytes.NewReader(compressed))
	must(t, err)
	root, err := os.OpenRoot(dir)
	must(t, err)
	defer root.Close()

	files := tar.NewReader(content)
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		must(t, err)
		name, info := filepath.Clean(header.Name), header.FileInfo()
		if info.IsDir() {
			must(t, root.MkdirAll(name, info.Mode().Perm()))
			continue
		}
		file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE, info.Mode().Perm())
		must(t, err)
		_, err = io.CopyN(sparseWriter{file}, files, header.Size)
		must(t, errors.Join(err, file.Truncate(header.Size), file.Close()))
	}
}

// sparseWriter leaves a hole instead of writing only zeros.
type sparseWriter struct{ file *os.File }

func (w sparseWriter) Write(p []byte) (int, error) {
	if bytes.Count(p, []byte{0}) < len(p) {
		return w.file.Write(p)
	}
	_, err := w.file.Seek(int64(len(p)), io.SeekCurrent)
	return len(p), err
}
