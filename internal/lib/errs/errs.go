// Package errs adds a kind to errors, from which HTTP, DNS and the command line derive their status.
package errs

import (
	"errors"
	"fmt"
)

// Kind is the kind of an error.
type Kind uint8

// Kinds of errors. Errors without a kind are Internal, the zero value.
const (
	Internal     Kind = iota // an error in this program; the details are logged, not returned to clients
	Invalid                  // the request is malformed or violates a rule
	NotFound                 // the requested object does not exist
	Denied                   // the caller's token lacks a permission
	Unauthorized             // missing or unknown token, or ACLs are disabled
	Conflict                 // the state has changed since the caller read it
	Unavailable              // a retry may succeed: no leader, an unreachable server, a timeout
	Throttled                // a retry may succeed later: a rate limit was reached
)

var kindNames = [...]string{
	"internal", "invalid", "not found", "denied", "unauthorized", "conflict", "unavailable", "throttled",
}

// String returns the name of the kind for logs.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// kindError is an error with a kind and an optional cause.
type kindError struct {
	kind Kind
	err  error
}

func (e *kindError) Error() string { return e.err.Error() }
func (e *kindError) Unwrap() error { return e.err }

// New returns an error with a kind and a text. Each call returns a distinct error for errors.Is.
func New(k Kind, text string) error {
	return &kindError{kind: k, err: errors.New(text)}
}

// Errorf is fmt.Errorf with a kind. The kind of a cause that is wrapped with %w is ignored.
func Errorf(k Kind, format string, args ...any) error {
	return &kindError{kind: k, err: fmt.Errorf(format, args...)}
}

// KindOf returns the kind of the outermost error in the chain that has one, and Internal without any.
func KindOf(err error) Kind {
	var e *kindError
	if errors.As(err, &e) {
		return e.kind
	}
	return Internal
}
