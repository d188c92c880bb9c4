package lictor

import (
	"fmt"
	"io"
	"os"
	"strings"
)

// ReadBounded reads a file of at most limit bytes.
func ReadBounded(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAtMost(f, name, limit)
}

// ReadAtMost is ReadBounded for a reader. The caller decodes the bytes, with package textfile.
func ReadAtMost(r io.Reader, name string, limit int64) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err == nil && int64(len(text)) > limit {
		err = fmt.Errorf("%s: longer than %d bytes", name, limit)
	}
	if err != nil {
		return nil, err
	}
	return text, nil
}

// ServiceName returns the name of a task family's service in Consul, in lower case.
func ServiceName(family string) string { return strings.ToLower(family) }
