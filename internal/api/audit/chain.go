package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strconv"

	"github.com/lictor/lictor/internal/lib/uuid"
)

// A line ends with its link: the ID of the chain, the sequence number, the hash of the previous line, and the hash of
// this line. The last one is the SHA-256 of all bytes before it. In a file, each line but the first also has its offset in bytes, which
// distinguishes removed lines from removed files. Releases before 0.3.0 wrote no offset.
//
//	…,"chain":{"id":"<UUID>","seq":7,"offset":4210,"prev":"<64 hex digits>","hash":"<64 hex digits>"}}
const (
	hashDigits = 2 * sha256.Size
	lineEnd    = `"}}`
)

// link is the end of a chain after the line with number seq and the given hash.
type link struct {
	id   string // chain ID
	seq  uint64
	hash [sha256.Size]byte
}

// newChain returns the start of a new chain.
func newChain() link { return chainOrigin(uuid.New()) }

// chainOrigin returns the start of a chain: line 0, which is in no file.
func chainOrigin(id string) link { return link{id: id, hash: sha256.Sum256([]byte(id))} }

// seal appends event and its link as a line to b. The event is open JSON without a chain member.
func (l *link) seal(b, event []byte, offset int64) []byte {
	start := len(b)
	b = append(b, event...)
	b = append(b, `,"chain":{"id":"`...)
	b = append(b, l.id...)
	b = append(b, `","seq":`...)
	b = strconv.AppendUint(b, l.seq+1, 10)
	if offset > 0 {
		b = strconv.AppendInt(append(b, `,"offset":`...), offset, 10)
	}
	b = append(b, `,"prev":"`...)
	b = hex.AppendEncode(b, l.hash[:])
	b = append(b, `","hash":"`...)
	l.seq, l.hash = l.seq+1, sha256.Sum256(b[start:])
	b = hex.AppendEncode(b, l.hash[:])
	return append(b, lineEnd+"\n"...)
}

// parsedLine is a parsed line.
type parsedLine struct {
	link
	prev   [sha256.Size]byte
	offset int64
	valid  bool // the hash matches the line
}

// parseLine parses the link of a line without its newline. ok is false if the line has no link.
func parseLine(line []byte) (s parsedLine, ok bool) {
	var parsed struct {
		Chain struct {
			ID         string `json:"id"`
			Seq        uint64 `json:"seq"`
			Offset     int64  `json:"offset"`
			Prev, Hash string
		} `json:"chain"`
	}
	if !bytes.HasSuffix(line, []byte(lineEnd)) || len(line) < hashDigits+len(lineEnd) || json.Unmarshal(line, &parsed) != nil {
		return s, false
	}
	c := parsed.Chain
	end := len(line) - len(lineEnd)
	if string(line[end-hashDigits:end]) != c.Hash || c.Seq == 0 || !uuid.Valid(c.ID) {
		return s, false
	}
	s.id, s.seq, s.offset = c.ID, c.Seq, c.Offset
	if !decodeHash(&s.hash, c.Hash) || !decodeHash(&s.prev, c.Prev) {
		return s, false
	}
	s.valid = sha256.Sum256(line[:end-hashDigits]) == s.hash
	return s, true
}

func decodeHash(to *[sha256.Size]byte, text string) bool {
	if len(text) != hashDigits {
		return false
	}
	_, err := hex.Decode(to[:], []byte(text))
	return err == nil
}

// head returns the end of a chain as text: the ID, and the number and hash of the last line.
func (l link) head() string {
	return l.id + " " + strconv.FormatUint(l.seq, 10) + " " + hex.EncodeToString(l.hash[:])
}

// parseHead parses the result of head.
func parseHead(text string) (l link, ok bool) {
	parts := bytes.Fields([]byte(text))
	if len(parts) != 3 || !uuid.Valid(string(parts[0])) {
		return l, false
	}
	var err error
	l.id = string(parts[0])
	l.seq, err = strconv.ParseUint(string(parts[1]), 10, 64)
	return l, err == nil && decodeHash(&l.hash, string(parts[2]))
}
