package audit

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/lictor/lictor/internal/lib/logging"
)

// Report is the result of Verify.
type Report struct {
	Files  []string
	Chain  string // chain ID
	First  uint64 // number of the first line; more than 1 if older files were removed
	Last   uint64
	Head   string // end of the chain: store it elsewhere, for a later Verify
	Torn   int    // bytes of an incomplete last line
	Open   bool   // without a head for the end of the chain, removed lines at the end cannot be detected
	Faults []string

	SkippedHeads []uint64 `json:",omitempty"` // event numbers of the heads before First, which prove nothing
}

// maxFaults is the maximum number of faults in a report.
const maxFaults = 100

// Verify reads the files of one chain and reports all differences to the written log. A single path includes the
// rotated files. Heads are the ends of the chain in earlier reports or in the head file; the chain has to contain each
// head. An agent may write and rotate the files at the same time. With mixed, lines without an event are ignored, for a
// captured stdout. The only errors are read errors.
func Verify(paths []string, heads []string, mixed bool) (*Report, error) {
	v := &verifier{mixed: mixed}
	files, err := v.collect(paths)
	if err != nil {
		return nil, err
	}
	for _, text := range heads {
		l, ok := parseHead(text)
		if !ok {
			return nil, fmt.Errorf("%q is not a valid chain head (a checkpoint of the audit log): "+
				"expected a chain ID, an event number and a hash", text)
		}
		v.heads = append(v.heads, l)
	}
	if v.active != nil {
		defer v.active.Close()
	}
	if err := v.files(files, len(paths) == 1); err != nil {
		return nil, err
	}
	v.finish()
	return &v.report, nil
}

// verifier reads one chain.
type verifier struct {
	report Report
	mixed  bool
	last   bool // the current file is the newest
	at     link
	heads  []link
	seen   []bool   // heads found in the chain
	active *os.File // the file that the agent writes, opened before the rotated files were listed; nil if there is none
}

// collect returns the files in the order in which they were written.
func (v *verifier) collect(paths []string) ([]string, error) {
	if len(paths) > 1 {
		return inOrder(paths)
	}
	path := paths[0]
	text, err := os.ReadFile(headPath(path)) // read before the log, so that the head's event is in the log
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if l, ok := parseHead(string(text)); ok {
		v.heads = append(v.heads, l)
	} else if len(text) > 0 {
		v.fault("the checkpoint file %s is damaged, so events missing at the end of the audit log may go undetected", headPath(path))
	}
	return v.list(path)
}

// list returns the rotated files of path, and the open file path. During a rotation, a directory listing may omit the
// renamed file but contain later ones.
func (v *verifier) list(path string) ([]string, error) {
	for {
		f, err := os.Open(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		v.active = f
		old, listed := logging.Rotated(path)
		if listed != nil || f == nil && len(old) == 0 {
			return nil, cmp.Or(listed, err)
		}
		if f != nil && isFile(path, f) {
			return append(old, path), nil
		}
		again, err := logging.Rotated(path) // contains all files of the first listing that were not removed
		if err != nil {
			return nil, err
		}
		if f != nil {
			i := slices.IndexFunc(again, func(name string) bool { return isFile(name, f) })
			if i < 0 { // this file and all older ones were removed
				return []string{path}, nil
			}
			return again[:i+1], nil
		}
		if len(again) > 0 && again[len(again)-1] == old[len(old)-1] {
			return again, nil // path does not exist
		}
	}
}

// isFile reports whether name refers to the open file f.
func isFile(name string, f *os.File) bool {
	named, err := os.Stat(name)
	if err != nil {
		return false
	}
	open, err := f.Stat()
	return err == nil && os.SameFile(named, open)
}

// skip handles a listed file that no longer exists. If all earlier files were removed too, the cause was a rotation,
// and the log begins with the next file: a rotation removes the oldest files first. Otherwise lines are missing.
func (v *verifier) skip() {
	if slices.ContainsFunc(v.report.Files, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}) {
		return
	}
	v.at, v.seen, v.report = link{}, nil, Report{Faults: v.report.Faults}
}

// inOrder sorts files by the number of their first line.
func inOrder(paths []string) ([]string, error) {
	first := map[string]uint64{}
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		line, _ := bufio.NewReaderSize(f, 64<<10).ReadBytes('\n')
		_ = f.Close()
		s, _ := parseLine(bytes.TrimSuffix(line, []byte("\n")))
		first[path] = s.seq
	}
	sorted := slices.Clone(paths)
	slices.SortStableFunc(sorted, func(a, b string) int { return cmp.Compare(first[a], first[b]) })
	return sorted, nil
}

// files reads the files in order. With listed, a missing file existed when the files were listed.
func (v *verifier) files(paths []string, listed bool) error {
	for i, path := range paths {
		v.last = i == len(paths)-1
		err := v.file(path)
		switch {
		case listed && errors.Is(err, fs.ErrNotExist):
			v.skip()
		case err != nil:
			return err
		}
	}
	return nil
}

func (v *verifier) file(path string) error {
	f := v.active
	if f == nil || !v.last {
		var err error
		if f, err = os.Open(path); err != nil {
			return err
		}
		defer f.Close()
	}
	v.report.Files = append(v.report.Files, path)
	r := bufio.NewReaderSize(f, 256<<10)
	for n := 1; ; n++ {
		line, err := r.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if errors.Is(err, io.EOF) {
			v.end(filepath.Base(path), n, line)
			return nil
		}
		v.line(filepath.Base(path), n, line[:len(line)-1])
	}
}

// end handles the bytes after the last newline of a file.
func (v *verifier) end(name string, n int, rest []byte) {
	switch {
	case len(rest) == 0 || v.mixed:
	case v.last:
		v.report.Torn = len(rest)
	default:
		v.fault("%s:%d: the line is truncated", name, n)
	}
}

func (v *verifier) line(name string, n int, line []byte) {
	s, ok := parseLine(line)
	if !ok {
		if !v.mixed || bytes.HasPrefix(line, []byte(`{"created_at":`)) {
			v.fault("%s:%d: the line is not an audit event with a hash, so it cannot be verified", name, n)
		}
		return
	}
	fault := func(format string, args ...any) {
		v.fault("%s:%d: event %d %s", name, n, s.seq, fmt.Sprintf(format, args...))
	}
	begins := v.at.id == ""
	switch {
	case !s.valid:
		fault("was altered: its hash does not match the line")
	case begins:
		v.report.Chain, v.report.First = s.id, s.seq
		if origin := chainOrigin(s.id); s.seq == 1 && s.prev != origin.hash {
			fault("was altered: it is numbered as the first event, but it refers to a previous one")
		}
		if s.seq > 1 && s.offset > 0 {
			fault("was not the first in its file: the %d bytes before it were removed", s.offset)
		}
	case s.id != v.at.id:
		fault("comes from a different audit log: its chain ID differs from that of the preceding events")
	case s.seq > v.at.seq+1:
		fault("follows event %d: %s missing", v.at.seq, count(s.seq-v.at.seq-1))
	case s.seq <= v.at.seq:
		fault("comes after event %d: it was moved or duplicated", v.at.seq)
	case s.prev != v.at.hash:
		fault("does not match the hash of the previous line: the previous event was replaced after it was written")
	}
	v.at = s.link
	for i, h := range v.heads {
		if h.id == s.id && h.seq == s.seq {
			v.mark(i)
			if h.hash != s.hash {
				fault("has a different hash than in a saved checkpoint: the audit log was rewritten")
			}
		}
	}
}

func count(n uint64) string {
	if n == 1 {
		return "1 event is"
	}
	return fmt.Sprintf("%d events are", n)
}

func (v *verifier) mark(i int) {
	if v.seen == nil {
		v.seen = make([]bool, len(v.heads))
	}
	v.seen[i] = true
}

// finish compares the end of the chain with the heads.
func (v *verifier) finish() {
	v.report.Last = v.at.seq
	if v.at.id != "" {
		v.report.Head = v.at.head()
	}
	v.report.Open = len(v.heads) == 0
	for i, h := range v.heads {
		switch {
		case v.seen != nil && v.seen[i], h.seq == 0 && (v.at.id == "" || v.at.id == h.id):
		case h.id == v.at.id && h.seq < v.report.First:
			v.report.SkippedHeads = append(v.report.SkippedHeads, h.seq)
		case h.id == v.at.id && h.seq > v.at.seq:
			v.fault("the log is truncated: %s missing after event %d", count(h.seq-v.at.seq), v.at.seq)
		default:
			v.fault("event %d of chain %s is missing, although a saved checkpoint refers to it: "+
				"the log has lost events since that checkpoint was saved", h.seq, h.id)
		}
	}
}

func (v *verifier) fault(format string, args ...any) {
	if len(v.report.Faults) < maxFaults {
		v.report.Faults = append(v.report.Faults, fmt.Sprintf(format, args...))
	}
}
