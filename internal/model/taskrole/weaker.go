package taskrole

import (
	"fmt"
	"slices"
	"strings"
)

// Keys in the Config of an auth method.
const (
	WeakerRolesKey    = "WeakerRoles"
	OtherServerIDsKey = "OtherServerIDs"
)

// WeakerAdvice names the way in for tasks that a strict auth method denies.
const WeakerAdvice = "the published consul-ecs needs weaker logins: list the task's role in published_consul_ecs " +
	"of lictor setup or of the control plane"

// WeakerRoles are role ARNs by owner. Their logins need no server ID and can be repeated, and their tokens do not expire.
// The list admits no role that the auth method does not trust.
type WeakerRoles map[string][]string

// All returns the ARNs of all owners, sorted.
func (w WeakerRoles) All() (all []string) {
	for _, arns := range w {
		all = append(all, arns...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Has reports whether the role is listed, with any path.
func (w WeakerRoles) Has(arn string) bool {
	role, ok := ParseRole(arn)
	return ok && slices.ContainsFunc(w.All(), func(listed string) bool {
		other, _ := ParseRole(listed)
		return other.key() == role.key()
	})
}

// Validate returns an error for an entry that is not a single role.
func (w WeakerRoles) Validate() error {
	for _, arn := range w.All() {
		if _, ok := ParseRole(arn); !ok || strings.Contains(arn, "*") {
			return fmt.Errorf("%q is not the ARN of one IAM role: use arn:aws:iam::ACCOUNT:role/NAME, without a wildcard", arn)
		}
	}
	return nil
}
