package authmethod

// Cause is the kind of change that would admit a denied login. It is empty if that is in the bearer token, in the auth method's
// configuration or in the issuer.
type Cause string

// The causes.
const (
	CauseNoRule  Cause = "no-rule" // another binding rule would admit the login
	CauseRules   Cause = "rules"   // an existing rule, or what it refers to, has to change
	CauseRevoked Cause = "revoked" // the task or the person is revoked
)

// IsInRules reports whether the rules have denied the login, so that a dry run with its identity shows whether they still do.
func (c Cause) IsInRules() bool { return c == CauseNoRule || c == CauseRules }
