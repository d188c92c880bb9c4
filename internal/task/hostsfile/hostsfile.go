// Package hostsfile adds names to the hosts file that the containers of a task share, and takes them out again.
//
// Each container mounts the file itself, so it cannot be replaced, and lookups fail while it is rewritten. Every change that
// a reader can notice is therefore the write of one byte.
package hostsfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Network has the addresses of names. Its first address belongs to no name.
var Network = netip.MustParsePrefix("127.77.0.0/16")

// FirstAddress is the address in Network that belongs to no name.
var FirstAddress = Network.Addr().Next()

const (
	mark     = "# names of the mesh, for the task "
	disabled = '#' // replaces the first digit of a line
	hidden   = '-' // replaces the first letter of a name in the line of somebody else; no name of the table begins with it
)

// Prepare marks the file as that of a task, and lets its group write it. The owner cannot be changed: the container runtime
// restores it whenever a container starts.
func Prepare(path, task string) error {
	if err := Mark(path, task); err != nil {
		return err
	}
	return os.Chmod(path, 0o664) //nolint:gosec // the dataplane writes as a member of the group
}

// Mark marks the file as that of a task, unless an earlier process has. It fails if the file cannot be written.
func Mark(path, task string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	if !IsMarked(path, task) {
		_, err = f.WriteString("\n" + mark + task + "\n")
	}
	return errors.Join(err, f.Close())
}

// IsMarked reports whether the file has the mark of a task.
func IsMarked(path, task string) bool {
	text, _ := os.ReadFile(path) // an unreadable file has no names either
	return bytes.Contains(text, []byte(mark+task+"\n"))
}

// File is a prepared hosts file. It is not safe for concurrent use.
type File struct {
	file    *os.File
	last    netip.Addr // the highest address in use
	entries map[string]*entry
}

type entry struct {
	addr      netip.Addr
	line      int64 // offset; 0 before the line is written
	published bool
	others    []occurrence // in the lines of others, while the name is published
}

// occurrence is a name in a line.
type occurrence struct {
	offset int64
	letter byte // the first
	addr   netip.Addr
}

// hiddenNote begins a line with the offset and the first letter of a hidden name, for the process after a crash.
const hiddenNote = "# hidden by the mesh: "

var (
	ownLine    = regexp.MustCompile(`(?m)^[1#](27\.77\.\d+\.\d+) (\S*)`)
	hiddenLine = regexp.MustCompile(`(?m)^` + hiddenNote + `(\d{1,9}) (\w)$`)
)

// Open opens a file that is marked for the same task. The names of an earlier process keep their addresses, and those that it has
// published stay published: their calls must not leave the mesh while no server can confirm them.
func Open(path, task string) (*File, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	begin := bytes.Index(text, []byte(mark+task+"\n"))
	if begin < 0 {
		return nil, fmt.Errorf("cannot add mesh host names to %s: the file is not shared between the task's containers "+
			"(the marker line that mesh-init wrote is missing)", path)
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: run this container with group 0 (for example, user 65532:0) and without readonlyRootFilesystem", err)
	}
	f := &File{file: file, last: FirstAddress, entries: map[string]*entry{}}
	if err := f.adopt(text, begin); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return f, nil
}

// adopt reads the names of an earlier process. begin is the offset of the mark in text.
func (f *File) adopt(text []byte, begin int) error {
	own := string(text[begin:])
	var published []string
	for _, m := range ownLine.FindAllStringSubmatchIndex(own, -1) {
		addr, err := netip.ParseAddr("1" + own[m[2]:m[3]])
		if err != nil {
			continue
		}
		name := own[m[4]:m[5]]
		f.entries[name] = &entry{addr: addr, line: int64(begin + m[0])}
		if f.last.Less(addr) {
			f.last = addr
		}
		if own[m[0]] != disabled {
			published = append(published, name)
		}
	}

	// Publishing again finds the earlier addresses, and completes a change that a crash has interrupted.
	for _, m := range hiddenLine.FindAllStringSubmatch(own, -1) {
		if offset, _ := strconv.Atoi(m[1]); offset < len(text) && text[offset] == hidden {
			text[offset] = m[2][0]
		}
	}
	return f.publishAll(string(text), published)
}

// Address returns the address of a name. It is the same for the life of the task, and no other name gets it.
func (f *File) Address(name string) (netip.Addr, error) {
	if e := f.entries[name]; e != nil {
		return e.addr, nil
	}
	if err := configentry.CheckHostname(name); err != nil {
		return netip.Addr{}, err
	}
	if !Network.Contains(f.last.Next()) {
		return netip.Addr{}, fmt.Errorf("no free address is left in %s for another mesh host name: replace the task to free them", Network)
	}
	f.last = f.last.Next()
	f.entries[name] = &entry{addr: f.last}
	return f.last, nil
}

// Publish makes names resolve to their Address, and to nothing else.
func (f *File) Publish(names ...string) error {
	if len(names) == 0 {
		return nil
	}
	text, err := f.read()
	if err != nil {
		return err
	}
	return f.publishAll(text, names)
}

// publishAll is Publish with the file's text, in which these names are not hidden.
func (f *File) publishAll(text string, names []string) error {
	others := occurrences(text)
	for _, name := range names {
		if _, err := f.Address(name); err != nil {
			return err
		}
		if err := f.noteHidden(text, others[name]); err != nil {
			return err
		}
		if err := f.publish(name, others[name]); err != nil {
			return err
		}
	}
	return nil
}

// noteHidden appends a hiddenNote for each name that has none in text.
func (f *File) noteHidden(text string, names []occurrence) error {
	for _, o := range names {
		note := fmt.Sprintf("\n%s%d %c\n", hiddenNote, o.offset, o.letter)
		if strings.Contains(text, note) {
			continue
		}
		if _, err := f.file.Seek(0, io.SeekEnd); err != nil {
			return err
		}
		if _, err := f.file.WriteString(note); err != nil {
			return err
		}
	}
	return nil
}

func (f *File) publish(name string, others []occurrence) error {
	e := f.entries[name]
	if e.line == 0 {
		end, err := f.file.Seek(0, io.SeekEnd)
		if err != nil {
			return err
		}
		// The line end comes first, so that the rest of a failed write or of somebody else's line stays apart.
		if _, err := fmt.Fprintf(f.file, "\n%c%s %s\n", disabled, e.addr.String()[1:], name); err != nil {
			return err
		}
		e.line = end + 1
	}
	if err := f.put(e.line, '1'); err != nil {
		return err
	}
	e.published, e.others = true, append(e.others, others...)
	for _, o := range others {
		if err := f.put(o.offset, hidden); err != nil {
			return err
		}
	}
	return nil
}

// Withdraw makes a name mean what it meant before Publish.
func (f *File) Withdraw(name string) error {
	e := f.entries[name]
	if e == nil || !e.published {
		return nil
	}
	for _, o := range e.others {
		if err := f.put(o.offset, o.letter); err != nil {
			return err
		}
	}
	if err := f.put(e.line, disabled); err != nil {
		return err
	}
	e.published, e.others = false, nil
	return nil
}

// Published reports whether a name resolves to its Address.
func (f *File) Published(name string) bool {
	return f.entries[name] != nil && f.entries[name].published
}

// Names returns the published names, unordered.
func (f *File) Names() (names []string) {
	for name, e := range f.entries {
		if e.published {
			names = append(names, name)
		}
	}
	return names
}

// Withdrawn returns the names that have an Address and are not published, unordered.
func (f *File) Withdrawn() (names []string) {
	for name, e := range f.entries {
		if !e.published {
			names = append(names, name)
		}
	}
	return names
}

// Others returns the addresses that the lines of others have for a name, also while they are hidden.
func (f *File) Others(name string) (addrs []netip.Addr, err error) {
	var others []occurrence
	if f.Published(name) {
		others = f.entries[name].others
	} else {
		var text string
		text, err = f.read()
		others = occurrences(text)[name]
	}
	for _, o := range others {
		addrs = append(addrs, o.addr)
	}
	return addrs, err
}

// NamesByAddress returns the names in the lines of others that are not hidden, except those of localhost.
func NamesByAddress(path string) (map[netip.Addr][]string, error) {
	text, err := os.ReadFile(path)
	names := map[netip.Addr][]string{}
	for name, all := range occurrences(string(text)) {
		if configentry.CheckHostname(name) != nil { // also for a hidden name
			continue
		}
		for _, o := range all {
			names[o.addr] = append(names[o.addr], name)
		}
	}
	return names, err
}

// WithdrawAll withdraws all names.
func (f *File) WithdrawAll() (err error) {
	for name := range f.entries {
		err = errors.Join(err, f.Withdraw(name))
	}
	return err
}

// Close leaves the names as they are, for the next process.
func (f *File) Close() error { return f.file.Close() }

func (f *File) put(offset int64, b byte) error {
	_, err := f.file.WriteAt([]byte{b}, offset)
	return err
}

func (f *File) read() (string, error) {
	text, err := io.ReadAll(io.NewSectionReader(f.file, 0, math.MaxInt64))
	return string(text), err
}

// occurrences returns the names in the lines of others, in lower case.
func occurrences(text string) map[string][]occurrence {
	found, next := map[string][]occurrence{}, 0
	for line := range strings.Lines(text) {
		offset := next
		next += len(line)
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		addr, err := netip.ParseAddr(words[0])
		if err != nil || Network.Contains(addr) {
			continue
		}
		for i, word := range words {
			offset += strings.Index(text[offset:], word)
			if name := strings.TrimSuffix(strings.ToLower(word), "."); i > 0 {
				found[name] = append(found[name], occurrence{int64(offset), word[0], addr})
			}
			offset += len(word)
		}
	}
	return found
}
