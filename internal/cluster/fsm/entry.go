package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/lictor/lictor/internal/lib/errs"
)

// entryVersion is the first byte of a log entry.
const entryVersion = 1

var errTruncated = errors.New("truncated log entry")

// Encode returns a log entry that contains cmds.
func Encode(cmds ...Command) ([]byte, error) {
	parts := make([][]byte, len(cmds))
	for i, c := range cmds {
		p, err := EncodeCommand(c)
		if err != nil {
			return nil, err
		}
		parts[i] = p
	}
	return Join(parts...), nil
}

// EncodeCommand encodes a command as a part of a log entry: kind, length, fields. It returns errs.Invalid if the result
// cannot be decoded again, since such a log entry would stop every server.
func EncodeCommand(c Command) ([]byte, error) {
	c = withoutCondition(c)
	kind, ok := kindOf[reflect.TypeOf(c)]
	if !ok {
		return nil, fmt.Errorf("internal error: cannot write %T to the Raft log: the command type is not registered", c)
	}
	body, err := marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", c, err)
	}
	if len(body) > maxNesting { // a shorter one cannot be nested too deeply
		if err := unmarshal(body, reflect.New(reflect.TypeOf(c)).Interface()); err != nil {
			return nil, errs.Errorf(errs.Invalid, "the request cannot be stored: %w", err)
		}
	}
	out := make([]byte, 0, len(body)+2*binary.MaxVarintLen32)
	out = binary.AppendUvarint(binary.AppendUvarint(out, kind), uint64(len(body)))
	return append(out, body...), nil
}

// Join combines the results of EncodeCommand into one log entry.
func Join(parts ...[]byte) []byte {
	size := 1 + binary.MaxVarintLen32
	for _, p := range parts {
		size += len(p)
	}
	out := append(make([]byte, 0, size), entryVersion)
	out = binary.AppendUvarint(out, uint64(len(parts)))
	for _, p := range parts {
		out = append(out, p...)
	}
	return out
}

// IsEntry reports whether data has the format of a log entry. The commands are not decoded.
func IsEntry(data []byte) bool { return eachCommand(data, func(uint64, []byte) {}) }

// eachCommand calls do with the kind and the encoded fields of each command, and reports whether data is a complete log entry.
func eachCommand(data []byte, do func(kind uint64, body []byte)) bool {
	if len(data) == 0 || data[0] != entryVersion {
		return false
	}
	count, rest, err := uvarint(data[1:])
	for ; err == nil && count > 0; count-- {
		var kind, size uint64
		if kind, rest, err = uvarint(rest); err == nil {
			size, rest, err = uvarint(rest)
		}
		if err == nil && size > uint64(len(rest)) {
			err = errTruncated
		}
		if err == nil {
			do(kind, rest[:size])
			rest = rest[size:]
		}
	}
	return err == nil && len(rest) == 0
}

// Decode returns the commands of a log entry.
func Decode(entry []byte) ([]Command, error) { return decoder{}.decode(entry) }

// decoder has a value for each kind of command, into which it decodes before it copies the result into a Command.
type decoder map[uint64]reflect.Value

func (d decoder) decode(entry []byte) ([]Command, error) {
	if len(entry) == 0 {
		return nil, errTruncated
	}
	if entry[0] != entryVersion {
		return nil, fmt.Errorf("the Raft log entry was written by a newer Lictor release (encoding %d): upgrade this server", entry[0])
	}
	count, rest, err := uvarint(entry[1:])
	if err != nil {
		return nil, err
	}
	if count > uint64(len(rest)) {
		return nil, errTruncated // a command has at least one byte
	}
	cmds := make([]Command, count)
	for i := range cmds {
		if cmds[i], rest, err = d.command(rest); err != nil {
			return nil, err
		}
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("unexpected %d bytes after the last command", len(rest))
	}
	return cmds, nil
}

func (d decoder) command(data []byte) (Command, []byte, error) {
	kind, data, err := uvarint(data)
	if err != nil {
		return nil, nil, err
	}
	size, data, err := uvarint(data)
	if err != nil {
		return nil, nil, err
	}
	if size > uint64(len(data)) {
		return nil, nil, errTruncated
	}
	c, known := d[kind]
	if !known {
		if c, err = newCommand(kind); err != nil {
			return nil, nil, err
		}
		d[kind] = c
	}
	defer c.Elem().SetZero()
	if err := unmarshal(data[:size], c.Interface()); err != nil {
		return nil, nil, fmt.Errorf("decode %s: %w", c.Type().Elem().Name(), err)
	}
	return c.Elem().Interface().(Command), data[size:], nil
}

func uvarint(data []byte) (uint64, []byte, error) {
	v, n := binary.Uvarint(data)
	if n <= 0 {
		return 0, nil, errTruncated
	}
	return v, data[n:], nil
}
