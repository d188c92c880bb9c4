package raftnode

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"github.com/lictor/lictor/internal/cluster/fsm"
)

// Format of a segment: a header, then frames with a kind, a number and a payload padded to eight bytes. A commit frame
// ends each write, and its number is the checksum of the write. raft-wal itself checks only the last checksum.
const (
	segmentHeader = 32
	frameHeader   = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// segmentContent describes the complete writes in a segment.
type segmentContent struct {
	entries         uint64
	end             int64               // end of the last complete write
	term            uint64              // of the last entry
	indexStart      uint64              // position of the index in a full segment, else 0
	servers         *raft.Configuration // latest configuration; nil if there is none
	format          uint64              // highest format version that an entry raises the cluster to
	commands        bool                // there are commands
	fromThisProgram bool                // the first command was written by this program
	gap             bool                // a complete write follows a damaged one, which a crash cannot cause
}

// readSegment reads the segment at path up to its end or an unreadable position. The first entries, as many as unused,
// were deleted and may be damaged.
func readSegment(path string, unused uint64) (segmentContent, error) {
	return (&segmentReader{unused: unused}).open(path)
}

// readCommand reads a segment up to its first command.
func readCommand(path string) (segmentContent, error) {
	return (&segmentReader{firstCommand: true}).open(path)
}

func (s *segmentReader) open(path string) (segmentContent, error) {
	f, err := os.Open(path)
	if err != nil {
		return segmentContent{}, err
	}
	defer f.Close()
	s.in = bufio.NewReaderSize(f, 1<<20)
	err = s.read()
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errNoFrame) {
		err = nil
	}
	return s.complete, err
}

var errNoFrame = errors.New("no valid record at this position of the Raft log file")

type segmentReader struct {
	unused       uint64
	firstCommand bool // stop after the first command
	in           *bufio.Reader
	buf          []byte
	at           uint64
	sum          uint32         // checksum of the current write so far
	pending      segmentContent // content including the current write
	complete     segmentContent
	broken       bool
}

func (s *segmentReader) read() error {
	if _, err := s.readBytes(segmentHeader); err != nil {
		return err
	}
	for {
		head, err := s.in.Peek(frameHeader)
		if err != nil {
			return err
		}
		kind, number := head[0], binary.LittleEndian.Uint32(head[4:])
		if kind == frameCommit {
			if s.commit(number); s.complete.gap || s.firstCommand && s.complete.commands {
				return nil
			}
			continue
		}
		if kind != frameEntry && kind != frameIndex || number > maxFrame {
			return errNoFrame
		}
		start := s.at + frameHeader
		frame, err := s.readBytes(frameHeader + (int(number)+7)/8*8)
		if err != nil {
			return err
		}
		if kind == frameIndex {
			s.pending.indexStart = start
		} else if err := s.pending.add(frame[frameHeader : frameHeader+number]); err != nil && s.pending.entries > s.unused {
			s.broken = true
		}
	}
}

// maxFrame is larger than any frame of raft-wal.
const maxFrame = 256 << 20

// readBytes returns the next n bytes, valid until the next call.
func (s *segmentReader) readBytes(n int) ([]byte, error) {
	if cap(s.buf) < n {
		s.buf = make([]byte, n)
	}
	data := s.buf[:n]
	if _, err := io.ReadFull(s.in, data); err != nil {
		return nil, err
	}
	s.at += uint64(n)
	s.sum = crc32.Update(s.sum, castagnoli, data)
	return data, nil
}

// commit handles the end of a write.
func (s *segmentReader) commit(sum uint32) {
	switch {
	case sum != s.sum && s.pending.entries > s.unused:
		s.broken = true
	case s.broken:
		s.complete.gap = true
	default:
		s.complete = s.pending
		s.complete.end = int64(s.at) + frameHeader
	}
	_, _ = s.in.Discard(frameHeader) // already read by Peek
	s.at += frameHeader
	s.sum = 0
}

var errNoEntry = errors.New("a record in the Raft log file is not a valid log entry")

// add processes an entry. The libraries panic on damaged entries.
func (c *segmentContent) add(data []byte) (err error) {
	c.entries++
	defer func() {
		if recover() != nil {
			err = errNoEntry
		}
	}()
	if term, entry, isCommand := parseCommand(data); isCommand {
		c.term, c.format = term, max(c.format, fsm.EntryFormat(entry))
		c.fromThisProgram = c.fromThisProgram || !c.commands && fsm.IsEntry(entry)
		c.commands = true
		return nil
	}
	var l raft.Log
	if err := (&wal.BinaryCodec{}).Decode(data, &l); err != nil {
		return err
	}
	c.term = l.Term
	if l.Type == raft.LogConfiguration {
		servers := raft.DecodeConfiguration(l.Data)
		c.servers = &servers
	}
	return nil
}

// parseCommand returns the term and the data of an entry that is a command, as most are. Unlike the codec of raft-wal it copies
// no data.
func parseCommand(data []byte) (term uint64, entry []byte, isCommand bool) {
	var head [4]uint64 // index, term, type and the length of the data
	for i := range head {
		value, n := binary.Uvarint(data)
		if n <= 0 {
			return 0, nil, false
		}
		head[i], data = value, data[n:]
	}
	if raft.LogType(head[2]) != raft.LogCommand || head[3] > uint64(len(data)) {
		return 0, nil, false
	}
	return head[1], data[:head[3]], true
}
