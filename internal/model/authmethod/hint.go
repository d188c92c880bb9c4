package authmethod

import "errors"

// Hint explains a denied login to operators. The caller of the login does not get it.
type Hint struct {
	Change    string         // how to make the login succeed
	Principal string         // verified identity of the login, if known
	Session   string         // of Principal, if that is an IAM role
	Trusted   []string       // principals that the auth method trusts
	Config    map[string]any // settings that the auth method needs for the login, lists without the present elements; nil if the settings are not the cause
	Command   string         // permits the login; "" if Config does
}

// hintedError is an error with a hint.
type hintedError struct {
	error
	hint Hint
}

func (e *hintedError) Unwrap() error { return e.error }

// WithHint adds a hint to err. The text of err is unchanged.
func WithHint(err error, h Hint) error { return &hintedError{error: err, hint: h} }

// HintOf returns the hint of err, or an empty hint.
func HintOf(err error) Hint {
	var h *hintedError
	if errors.As(err, &h) {
		return h.hint
	}
	return Hint{}
}
