package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/strict"
)

const maxFileBytes = 1 << 20

// A parsed file in any format.
type (
	object = strict.Object
	blocks = strict.Blocks
)

// parseHCL parses HCL1. Text with a leading brace is JSON, as in HCL1.
func parseHCL(text []byte) (*object, error) {
	o, err := strict.File(text)
	return o, explain(err)
}

// parseJSON parses a JSON object; an empty file has no settings.
func parseJSON(text []byte) (*object, error) {
	o, err := strict.JSONFile(text)
	return o, explain(err)
}

// explain returns Consul's text for a repeated key.
func explain(err error) error {
	if e := (*strict.Error)(nil); errors.As(err, &e) && e.RepeatedKey != "" {
		if strings.EqualFold(e.RepeatedKey, "kind") {
			return problems{"duplicate config key " + e.RepeatedKey + ": put each config entry into a file of its own"}
		}
		return problems{"duplicate config key " + e.RepeatedKey}
	}
	return err
}

// problems are the errors in a configuration, in Consul's layout: a count, a line for each, and a blank line.
type problems []string

func (p *problems) add(format string, args ...any) { *p = append(*p, fmt.Sprintf(format, args...)) }

// Error implements error.
func (p problems) Error() string {
	head := fmt.Sprintf("%d errors occurred:", len(p))
	if len(p) == 1 {
		head = "1 error occurred:"
	}
	return head + "\n\t* " + strings.Join(p, "\n\t* ") + "\n\n"
}

// err returns p as an error, or nil if there are none.
func (p problems) err() error {
	if len(p) == 0 {
		return nil
	}
	return p
}

// wrongTypes are values of the wrong type, in Consul's layout.
type wrongTypes []string

// Error implements error.
func (w wrongTypes) Error() string {
	lines := slices.Sorted(slices.Values(w))
	return fmt.Sprintf("%d error(s) decoding:\n\n* %s", len(w), strings.Join(lines, "\n* "))
}

// join returns the dotted name of key inside the level named prefix.
func join(prefix, key string) string {
	if prefix == "" {
		return key
	}
	return prefix + "." + key
}
