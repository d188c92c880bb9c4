package awsiam

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

var _ authmethod.ServerIDVerifier = (*verifier)(nil)

// IsGeneratedServerID reports whether id is a trust domain or the default of the module control-plane. A task without a server ID
// signs only such an ID at the request of its servers, so that they cannot obtain a login for one that an operator has chosen.
func IsGeneratedServerID(id string) bool {
	return isHeaderValue(id) && (strings.HasSuffix(id, ".consul") || strings.HasSuffix(id, ".lictor"))
}

// ServerIDOf returns the server ID that a bearer token claims, "" for none.
func ServerIDOf(bearer logging.Secret) string {
	if c, err := jwt.ParseUnverified(bearer); err == nil && len(c.Audience) == 1 && strings.HasPrefix(c.Audience[0], audiencePrefix) {
		return strings.TrimPrefix(c.Audience[0], audiencePrefix)
	}
	b, _ := readBearer([]byte(bearer.Reveal())) // other kinds of token have none
	return b.serverID
}

// ServerID implements authmethod.ServerIDVerifier. It prefers the newest of OtherServerIDs, to which the method is moving.
func (v *verifier) ServerID() string {
	for _, id := range slices.Backward(v.settings.OtherServerIDs) {
		if IsGeneratedServerID(id) {
			return id
		}
	}
	return strings.TrimPrefix(v.tokens.audience(), audiencePrefix)
}

// requiredServerID returns the server ID that both requests of l must have signed, "" for none. Only AWS can prove that a login
// without one is from one of WeakerRoles; see checkUnbound.
func (s *settings) requiredServerID(l *login) string {
	switch signed, present := l.sts.header[canonical(serverIDHeader)]; {
	case !present && len(s.WeakerRoles) > 0:
		return ""
	case len(signed) == 1 && slices.Contains(s.OtherServerIDs, signed[0]):
		return signed[0]
	}
	return s.ServerIDHeaderValue
}

// checkUnbound rejects a login without the server ID, unless the verified principal is one of WeakerRoles.
func (s *settings) checkUnbound(l *login, arn string) error {
	if s.requiredServerID(l) != "" || s.WeakerRoles.Has(arn) {
		return nil
	}
	return l.sts.checkServerID(s.ServerIDHeaderValue)
}

func (s *settings) validateOtherServerIDs() error {
	for _, id := range s.OtherServerIDs {
		if id == "" || !isHeaderValue(id) {
			return fmt.Errorf("OtherServerIDs is invalid: %q is not a valid header value", id)
		}
	}
	return nil
}
