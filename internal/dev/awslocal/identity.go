package awslocal

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const tasksService = "ecs-tasks.amazonaws.com"

// identity is a role or a user.
type identity struct {
	kind    string // "role" or "user"
	account string
	name    string
	path    string
	id      string // AROA… or AIDA…
	arn     string
	created time.Time

	trust      Trust // for roles
	requireMFA bool  // for roles

	mu       sync.RWMutex            // guards the fields below
	tags     map[string]string       // replaced, and never changed
	policies map[string][]Permission // by name
	used     map[grant]bool
	denied   map[string]bool // actions and resources
}

func newIdentity(kind, account, name, path, id string) *identity {
	path = cmp.Or(path, "/")
	return &identity{
		kind: kind, account: account, name: name, path: path, id: id,
		arn:      "arn:aws:iam::" + account + ":" + kind + path + name,
		policies: map[string][]Permission{},
	}
}

func (i *identity) currentTags() map[string]string {
	i.mu.RLock()
	defer i.mu.RUnlock()
	return i.tags
}

// SetRoleTags replaces the tags of a role. It reports whether the role exists.
func (s *Server) SetRoleTags(account, name string, tags map[string]string) bool {
	role := s.directory.named(account, "role", name)
	if role == nil {
		return false
	}

	role.mu.Lock()
	defer role.mu.Unlock()
	role.tags = maps.Clone(tags)
	return true
}

// permit adds or replaces a policy.
func (i *identity) permit(name string, permissions []Permission) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.policies[name] = permissions
}

// allows reports whether the identity's own policies allow action on resource. It records the result for Unused and Denied.
func (i *identity) allows(action, resource string) bool { return i.allowsWith(nil, action, resource) }

// allowsWith is allows for a request with condition keys.
func (i *identity) allowsWith(keys conditionKeys, action, resource string) bool {
	found, ok := i.permission(keys, action, resource)
	i.mu.Lock()
	defer i.mu.Unlock()
	if !ok {
		if i.denied == nil {
			i.denied = map[string]bool{}
		}
		i.denied[action+" "+resource] = true
		return false
	}
	if i.used == nil {
		i.used = map[grant]bool{}
	}
	i.used[found] = true
	return true
}

// grant is a pair of patterns in a policy.
type grant struct{ policy, action, resource string }

// permission returns the patterns that allow action on resource.
func (i *identity) permission(keys conditionKeys, action, resource string) (grant, bool) {
	keys = keys.withPrincipal(i)
	i.mu.RLock()
	defer i.mu.RUnlock()
	for _, name := range sortedKeys(i.policies) {
		for _, p := range i.policies[name] {
			if !p.Condition.holds(keys) {
				continue
			}
			a := slices.IndexFunc(p.Action, func(pattern string) bool { return matchesAny([]string{pattern}, action, true) })
			r := slices.IndexFunc(p.Resource, func(pattern string) bool { return wildcardMatch(pattern, resource) })
			if a >= 0 && r >= 0 {
				return grant{name, p.Action[a], p.Resource[r]}, true
			}
		}
	}
	return grant{}, false
}

// Unused returns the permissions without a request, for the roles and users of an account, such as "role/web
// iam:GetRole arn:aws:iam::123456789012:role/web". It ignores AWS managed policies.
func (s *Server) Unused(account string) (list []string) {
	for _, i := range s.directory.all(account) {
		i.mu.RLock()
		for name, permissions := range i.policies {
			for _, p := range permissions {
				for _, action := range p.Action {
					for _, resource := range p.Resource {
						if managedPolicies[name] == nil && !i.used[grant{name, action, resource}] {
							list = append(list, i.kind+"/"+i.name+" "+action+" "+resource)
						}
					}
				}
			}
		}
		i.mu.RUnlock()
	}
	slices.Sort(list)
	return list
}

// Denied returns the permissions that requests lacked, in the format of Unused.
func (s *Server) Denied(account string) (list []string) {
	for _, i := range s.directory.all(account) {
		i.mu.RLock()
		for one := range i.denied {
			list = append(list, i.kind+"/"+i.name+" "+one)
		}
		i.mu.RUnlock()
	}
	slices.Sort(list)
	return list
}

// trustPolicy returns the trust policy of a role as JSON.
func (i *identity) trustPolicy() string {
	type statement struct {
		Effect    string
		Principal Trust
		Action    string
	}
	doc := struct {
		Version   string
		Statement []statement
	}{Version: "2012-10-17", Statement: []statement{}}
	if len(i.trust.Service)+len(i.trust.AWS) > 0 {
		doc.Statement = append(doc.Statement, statement{"Allow", i.trust, "sts:AssumeRole"})
	}
	text, err := json.Marshal(doc)
	if err != nil {
		panic("awslocal: a trust policy is plain strings: " + err.Error())
	}
	return string(text)
}

// principal is the signer of a request: a user, or a role with a session name.
type principal struct {
	*identity
	session string    // session name of a role
	until   time.Time // expiration of the credentials; zero for long-term keys and unsigned requests
}

// callerARN returns the ARN in the format of STS, which omits the path of a role.
func (p principal) callerARN() string {
	if p.kind == "user" {
		return p.arn
	}
	return "arn:aws:sts::" + p.account + ":assumed-role/" + p.name + "/" + p.session
}

// userID returns the unique ID, followed by the session name for a role.
func (p principal) userID() string {
	if p.kind == "user" {
		return p.id
	}
	return p.id + ":" + p.session
}

// mayAssume reports whether p may assume role. Within one account, the ARN of p in the trust policy is sufficient. If
// the trust policy has the root of an account, or an ARN of another account, p needs permission for sts:AssumeRole too.
func (p principal) mayAssume(role *identity) bool {
	named := slices.Contains(role.trust.AWS, p.arn)
	delegated := slices.Contains(role.trust.AWS, "arn:aws:iam::"+p.account+":root")
	if named && p.account == role.account {
		return true
	}
	return (named || delegated) && p.allows("sts:AssumeRole", role.arn)
}

func matchesAny(patterns []string, s string, fold bool) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if fold {
			return wildcardMatch(strings.ToLower(pattern), strings.ToLower(s))
		}
		return wildcardMatch(pattern, s)
	})
}

// wildcardMatch matches s with a pattern, in which "*" is any text and "?" any byte. Its running time is at most the
// product of both lengths.
func wildcardMatch(pattern, s string) bool {
	p, i, star, mark := 0, 0, -1, 0
	for i < len(s) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star, mark = p, i
			p++
		case p < len(pattern) && (pattern[p] == '?' || pattern[p] == s[i]):
			p++
			i++
		case star >= 0:
			mark++
			p, i = star+1, mark
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}
