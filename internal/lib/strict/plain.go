package strict

import "bytes"

// Limits of plain: the number of keys in all open objects, and the nesting depth.
const (
	maxPlainKeys  = 64
	maxPlainDepth = 32
)

// plain reports whether valid JSON nests no deeper than most and certainly has no repeated key in any case. It is a
// fast path at a tenth of the cost, and true for typical requests: objects with few ASCII keys without escapes. For
// invalid JSON the result has no meaning.
func plain(data []byte, most int) bool {
	const array = -1
	var open [maxPlainDepth]int // index of the first key of each open object
	keys, depth, wantKey := make([][]byte, 0, maxPlainKeys), 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; c {
		case '{', '[':
			if depth == min(most, maxPlainDepth) {
				return false
			}
			open[depth] = array
			if wantKey = c == '{'; wantKey {
				open[depth] = len(keys)
			}
			depth++
		case '}', ']':
			if depth == 0 {
				return false
			}
			if depth--; open[depth] != array {
				keys = keys[:open[depth]]
			}
			wantKey = false
			if depth == 0 {
				return len(bytes.Trim(data[i+1:], " \t\r\n")) == 0
			}
		case ',':
			wantKey = depth > 0 && open[depth-1] != array
		case '"':
			text, length := plainText(data[i+1:])
			if length < 0 || depth == 0 {
				return false
			}
			if wantKey {
				if text == nil || len(keys) == maxPlainKeys || containsFold(keys[open[depth-1]:], text) {
					return false
				}
				keys, wantKey = append(keys, text), false
			}
			i += length + 1
		}
	}
	return false
}

// plainText returns the string up to the closing quote, and its length. The string is nil if it has escapes or
// non-ASCII characters. The length is -1 without a closing quote.
func plainText(data []byte) (text []byte, length int) {
	literal := true
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '"':
			if !literal {
				return nil, i
			}
			return data[:i], i
		case c == '\\':
			literal = false
			i++
		case c >= 0x80:
			literal = false
		}
	}
	return nil, -1
}

func containsFold(keys [][]byte, key []byte) bool {
	for _, k := range keys {
		if len(k) == len(key) && bytes.EqualFold(k, key) {
			return true
		}
	}
	return false
}
