package logging

import (
	"crypto/subtle"
	"fmt"
	"io"
	"log/slog"
)

// Hidden replaces a secret in printed output.
const Hidden = "<hidden>"

// Secret is a credential: the secret ID of a token, a key, a bearer token. fmt and slog cannot print it. JSON and
// msgpack contain the plain string, because tokens are stored and returned to permitted callers; the endpoints decide
// about redaction.
type Secret string

// Reveal returns the plain secret, for sending or storing, never for logging.
func (s Secret) Reveal() string { return string(s) }

// Equal compares in a time that depends only on the lengths.
func (s Secret) Equal(other Secret) bool {
	return subtle.ConstantTimeCompare([]byte(s), []byte(other)) == 1
}

// String hides the secret.
func (s Secret) String() string { return Hidden }

// GoString hides the secret from %#v.
func (s Secret) GoString() string { return Hidden }

// Format hides the secret from every verb of fmt.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, Hidden) }

// LogValue hides the secret from slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(Hidden) }
