package callmeter

import (
	"bytes"
	"slices"
)

// maxHead limits a line of a head, and the sum of the lines that go to the parser.
const maxHead = 64 << 10

// message is the position in the HTTP/1 messages of one direction.
type message struct {
	partial   []byte // the start of a line whose end is missing
	lines     []byte // of the current head, without those that do not matter
	skipped   bool   // the last line is not in lines
	remaining int64  // of a body with a length
	chunked   *chunkedBody
	lost      bool // the position is unknown, for good
}

func (m *message) inBody() bool { return m.remaining > 0 || m.chunked != nil }

func (m *message) begun() bool { return m.partial != nil || len(m.lines) > 0 || m.inBody() }

// stop gives up, and releases all resources.
func (m *message) stop() {
	if m.chunked != nil {
		m.chunked.stop()
	}
	*m = message{lost: true}
}

// skipBody returns the data after the body.
func (m *message) skipBody(data []byte) (rest []byte, err error) {
	if m.chunked == nil {
		n := min(m.remaining, int64(len(data)))
		m.remaining -= n
		return data[n:], nil
	}
	rest, ended, err := m.chunked.consume(data)
	if ended {
		m.chunked = nil
	}
	return rest, err
}

// cutLine returns the next line of a head with its line end, or nil if that has not arrived.
func (m *message) cutLine(data []byte) (line, rest []byte, err error) {
	end := bytes.IndexByte(data, '\n') + 1
	complete := end > 0
	if !complete {
		end = len(data)
	}
	if len(m.lines)+len(m.partial)+end > maxHead {
		return nil, nil, errNotFollowed
	}
	if complete && m.partial == nil {
		return data[:end], data[end:], nil
	}
	m.partial = append(m.partial, data[:end]...)
	if complete {
		line, m.partial = m.partial, nil
	}
	return line, data[end:], nil
}

// relevantHeaders are those of which a head is made.
var relevantHeaders = []string{"Content-Length", "Transfer-Encoding", "Connection", UnreachedHeader}

// addHeader keeps a line if it belongs to a relevant header.
func (m *message) addHeader(line []byte) {
	if !isFolded(line) {
		m.skipped = !slices.ContainsFunc(relevantHeaders, func(name string) bool { return hasPrefixFold(line, name) })
	}
	if !m.skipped {
		m.lines = append(m.lines, line...)
	}
}

// endHead parses the head. After an error m.lines still has it.
func (m *message) endHead(parser *headParser) (head, error) {
	m.lines = append(m.lines, "\r\n"...)
	h, err := parser.head(m.lines)
	if err != nil {
		return head{}, err
	}
	m.lines = m.lines[:0]
	m.skipped = false
	return h, nil
}

func (m *message) beginBody(h head) {
	if h.chunked {
		m.chunked = newChunkedBody()
	} else {
		m.remaining = h.length
	}
}

func isEmptyLine(line []byte) bool { return string(line) == "\r\n" || string(line) == "\n" }

// isFolded reports whether a line continues the one before.
func isFolded(line []byte) bool { return line[0] == ' ' || line[0] == '\t' }

func hasPrefixFold(text []byte, prefix string) bool {
	const lowerCase = 0x20
	return len(text) >= len(prefix) && text[0]|lowerCase == prefix[0]|lowerCase && bytes.EqualFold(text[:len(prefix)], []byte(prefix))
}
