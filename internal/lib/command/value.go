package command

import (
	"flag"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/textfile"
)

// ListFlag is a repeatable flag.
type ListFlag []string

func (l *ListFlag) String() string     { return strings.Join(*l, ",") }
func (l *ListFlag) Set(v string) error { *l = append(*l, v); return nil }

// PairsFlag is a repeatable flag for key-value pairs with a separator. For a repeated key the last value applies.
type PairsFlag struct {
	Sep   string
	Pairs map[string]string
}

func (p *PairsFlag) String() string {
	keys := slices.Sorted(maps.Keys(p.Pairs))
	for i, k := range keys {
		keys[i] = k + p.Sep + p.Pairs[k]
	}
	return strings.Join(keys, ",")
}

// Set splits arg at the first separator, so values may contain the separator.
func (p *PairsFlag) Set(arg string) error {
	key, value, ok := strings.Cut(arg, p.Sep)
	if !ok {
		return Errorf("Missing %q value in argument: %s", p.Sep, arg)
	}
	if p.Pairs == nil {
		p.Pairs = map[string]string{}
	}
	p.Pairs[key] = value
	return nil
}

// IsSet reports whether any of the flags is set on the command line.
func IsSet(fs *flag.FlagSet, names ...string) bool {
	found := false
	fs.Visit(func(f *flag.Flag) { found = found || slices.Contains(names, f.Name) })
	return found
}

// Load resolves a value: "@file" is the text of a file, "-" is standard input, everything else is the value itself.
func Load(env *Env, value string) (string, error) {
	if path, ok := fileOf(value); ok {
		return LoadFile(env, path)
	}
	return value, nil
}

// LoadBytes is Load for binary data: it does not convert the encoding.
func LoadBytes(env *Env, value string) ([]byte, error) {
	if path, ok := fileOf(value); ok {
		return readFile(env, path)
	}
	return []byte(value), nil
}

func fileOf(value string) (path string, ok bool) {
	if value == "-" {
		return value, true
	}
	return strings.CutPrefix(value, "@")
}

// LoadFile returns the text of the file at path, or of standard input for "-".
func LoadFile(env *Env, path string) (string, error) {
	data, err := readFile(env, path)
	if err != nil {
		return "", err
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return "", Errorf("Failed to read %s: %w", path, err)
	}
	return string(text), nil
}

func readFile(env *Env, path string) ([]byte, error) {
	if path == "-" {
		data, err := io.ReadAll(env.In)
		if err != nil {
			return nil, Errorf("Failed to read stdin: %w", err)
		}
		return data, nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, Errorf("Failed to read file: %w", err)
	}
	return data, nil
}
