package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
)

// VersionRoles is the format version of the Principal of tokens and revocations, which older servers drop, and of policies with
// controller, revocation, routing or secrets rules, which they cannot parse.
const VersionRoles = state.VersionTokenUses

func (c PolicySet) minVersion() uint64 {
	if rules, err := acl.ParseRules(c.Policy.Rules); err == nil && rules.HasNarrow() {
		return VersionRoles
	}
	return 0
}
