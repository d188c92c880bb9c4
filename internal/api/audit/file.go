package audit

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// maxLine is an upper bound for the length of a line, for reading the last line of a file.
const maxLine = 1 << 20

// noOffset is the offset in an output that is not a regular file.
const noOffset = -1

// output is the destination of a sink.
type output interface {
	// write writes lines and returns the number of complete lines written. ends has the end offset of each line. With
	// sync, the lines are on disk when it returns.
	write(lines []byte, ends []int, sync bool) (int, error)
	// reopen opens the destination again, after a failure or after the file was renamed.
	reopen() error
	// keep stores the end of the chain.
	keep(l link) error
	close() error
}

// fileState is the state of a sink's file at the start: the end of its chain, and errors.
type fileState struct {
	link
	incomplete []byte // incomplete last line, which is removed
	missing    uint64 // number of lines that are missing since the last run
	foreign    bool   // the last line has no link of a chain
}

// file is a log file with a second file for the end of the chain.
type file struct {
	*logging.File
	path string
	now  time.Time // of the last nextOffset, so that no rotation becomes due between that and the write
}

func openFile(c Sink) (*file, fileState, error) {
	path := LogPath(c.Path)
	at, err := resume(path)
	if err != nil {
		return nil, at, err
	}
	f := &file{path: path}
	f.File, err = logging.OpenFile(logging.FileConfig{
		Path: path, Mode: c.Mode, IgnoreUmask: c.Mode != 0, RotateBytes: c.RotateBytes, RotateDuration: c.RotateDuration,
		MaxFiles: c.MaxFiles, Now: func() time.Time { return f.now },
	})
	return f, at, err
}

// LogPath returns the file for the path of a sink. It adds .log to a name without an extension.
func LogPath(path string) string {
	if filepath.Ext(path) == "" {
		return path + ".log"
	}
	return path
}

func headPath(path string) string { return path + ".head" }

// nextOffset rotates the file if that is due, and returns the offset of the next line, or noOffset.
func (f *file) nextOffset(now time.Time) int64 {
	f.now = now
	if f.Append(nil, false) != nil { // the write reports it
		return noOffset
	}
	info, err := os.Stat(f.path) // logrotate may have truncated or renamed the file
	if err != nil || !info.Mode().IsRegular() {
		return noOffset
	}
	return info.Size()
}

func (f *file) write(lines []byte, ends []int, sync bool) (int, error) {
	if err := f.Append(lines, sync); err != nil {
		return 0, err
	}
	return len(ends), nil
}

func (f *file) reopen() error { return f.Reopen() }

func (f *file) close() error { return f.Close() }

// keep replaces the head file atomically.
func (f *file) keep(l link) error {
	next := headPath(f.path) + ".new"
	if err := os.WriteFile(next, []byte(l.head()+"\n"), 0o600); err != nil {
		return err
	}
	return os.Rename(next, headPath(f.path))
}

// resume returns the end of the chain in the file at path, and removes an incomplete last line. Without a head file, a new
// file starts a new chain.
func resume(path string) (fileState, error) {
	at, err := lastLink(path)
	if err != nil {
		return at, err
	}
	text, err := os.ReadFile(headPath(path))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return at, err
	}
	head, ok := parseHead(string(text))
	switch {
	case ok && (at.id == "" || at.id == head.id && head.seq > at.seq):
		if !at.foreign {
			at.missing = head.seq - at.seq
		}
		at.link = head
	case at.id == "":
		at.link = newChain()
	}
	return at, nil
}

// lastLink returns the link of the last line of the file, or of the last rotated file if the file is empty.
func lastLink(path string) (at fileState, err error) {
	last, torn, err := lastLine(path)
	if err != nil {
		return at, err
	}
	at.incomplete = torn
	if len(torn) > 0 {
		info, err := os.Stat(path)
		if err == nil {
			err = os.Truncate(path, info.Size()-int64(len(torn)))
		}
		if err != nil {
			return at, err
		}
	}
	if last == nil {
		old, err := logging.Rotated(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return at, err
		}
		if len(old) == 0 {
			return at, nil
		}
		if last, _, err = lastLine(old[len(old)-1]); err != nil {
			return at, err
		}
	}
	s, ok := parseLine(last)
	at.link, at.foreign = s.link, !ok && last != nil
	if at.foreign {
		at.link = link{}
	}
	return at, nil
}

// lastLine returns the last complete line of a file without the newline, or nil, and the incomplete line at the end.
func lastLine(path string) (line, torn []byte, err error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil, nil, err
	}
	tail := make([]byte, min(info.Size(), 2*maxLine))
	if _, err := f.ReadAt(tail, info.Size()-int64(len(tail))); err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	end := bytes.LastIndexByte(tail, '\n')
	torn = tail[end+1:]
	if end < 0 {
		return nil, torn, nil
	}
	return tail[bytes.LastIndexByte(tail[:end], '\n')+1 : end], torn, nil
}

// notes returns the events that record the errors in the chain.
func (a *fileState) notes() []note {
	var notes []note
	if len(a.incomplete) > 0 {
		sum := sha256.Sum256(a.incomplete)
		notes = append(notes, note{stage: "Repaired", count: uint64(len(a.incomplete)), hash: hex.EncodeToString(sum[:])})
	}
	if a.missing > 0 {
		notes = append(notes, note{stage: "Missing", count: a.missing})
	}
	if a.foreign {
		notes = append(notes, note{stage: "Restarted"})
	}
	return notes
}

// stream is an output without files, such as stdout, with a new chain at each start.
type stream struct{ io.Writer }

func (s stream) write(lines []byte, ends []int, _ bool) (int, error) {
	_, err := s.Write(lines)
	if err != nil {
		return 0, err
	}
	return len(ends), nil
}

func (stream) reopen() error   { return nil }
func (stream) keep(link) error { return nil }
func (stream) close() error    { return nil }

// openOutput opens the destination of a sink.
func openOutput(c Sink, o Config) (output, fileState, error) {
	fresh := fileState{link: newChain()}
	switch {
	case c.Type == TypeSyslog:
		s, err := dialSyslog(c.Path, o.Host, o.now)
		return s, fresh, err
	case c.Path == "/dev/stdout":
		return stream{cmp.Or[io.Writer](o.Stdout, os.Stdout)}, fresh, nil
	case c.Path == "/dev/stderr":
		return stream{cmp.Or[io.Writer](o.Stderr, os.Stderr)}, fresh, nil
	case c.Path == os.DevNull:
		return stream{io.Discard}, fresh, nil
	}
	return openFile(c)
}

// IsStream reports whether the path of a sink is a stream such as /dev/stdout.
func IsStream(path string) bool {
	return path == os.DevNull || path == "/dev/stdout" || path == "/dev/stderr" || strings.HasPrefix(path, "/dev/fd/")
}
