package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// taskRole is an IAM role that the servers know as a task's, or all roles that a method for tasks admits by a path or by tags.
type taskRole struct {
	arn      string    // with the path if that is known; as in Entry.Who for several roles
	services []service // that it is listed for, tagged with, or registered as
	gateway  string
	reported []service // in a finding about its token

	// patterns are the principals that include the role although its ARN does not show that.
	patterns []string
	// hasResponse is set if the servers have a response of IAM with the role's path and tags.
	hasResponse bool
}

var taggedService = unknown("entity_tags." + taskrole.TagServiceName)

func (r *taskRole) isPattern() bool { return strings.Contains(r.arn, "*") }

func (r *taskRole) name() string {
	if role, isRole := taskrole.ParseRole(r.arn); isRole {
		return role.Name
	}
	return r.arn
}

// roleKey identifies a role regardless of its path and case. It returns other ARNs and patterns as they are.
func roleKey(arn string) string {
	if role, isRole := taskrole.ParseRole(arn); isRole {
		return taskrole.AccountARN(role.Partition, role.Account) + strings.ToLower(role.Name)
	}
	return arn
}

// accountARN returns the ARN of the account of a principal, "" if it is not one of IAM.
func accountARN(who string) string {
	if parts := strings.SplitN(who, ":", 6); len(parts) == 6 {
		return taskrole.AccountARN(parts[1], parts[4])
	}
	return ""
}

// standsFor reports whether a principal includes a role, or all roles of a pattern.
func standsFor(who, arn string) bool {
	prefix, isPattern := strings.CutSuffix(who, "*")
	return isPattern && strings.HasPrefix(arn, prefix) || roleKey(who) == roleKey(arn)
}

type roleSet map[string]*taskRole

// add returns the role with an ARN. The last ARN with a path counts.
func (s roleSet) add(arn string) *taskRole {
	key := roleKey(arn)
	if s[key] == nil {
		s[key] = &taskRole{arn: arn}
	}
	if role, _ := taskrole.ParseRole(arn); len(role.Path) > len("/") {
		s[key].arn = arn
	}
	return s[key]
}

// taskRoles returns the roles that methods for tasks name or admit, and those that have logged in, whether or not a task runs.
func (q *taskQuery) taskRoles() []*taskRole {
	roles := roleSet{}
	for _, m := range q.methods {
		if q.forTasks[m] && m.Type == typeIAM {
			q.addTrusted(roles, m)
		}
	}
	for _, task := range q.Tasks {
		role := roles.add(task.Role)
		role.services = addServices(role.services, service{strings.ToLower(task.Service), task.Namespace})
		if kind := q.ProxyKinds[task.Task]; kind == meshGateway || kind == terminatingGateway {
			role.gateway = kind
		}
	}
	seen := map[principalKey]bool{}
	for _, t := range q.Tokens {
		key := principalKey{t.Scope, t.AuthMethodNamespace, t.AuthMethod, t.Entity(), isOfUser(t)}
		if key.entity != "" && !key.user && !seen[key] {
			seen[key] = true
			q.addHolder(roles, t)
		}
	}
	return slices.SortedFunc(maps.Values(roles), func(a, b *taskRole) int { return cmp.Compare(a.arn, b.arn) })
}

// admittedRoles returns the roles that the methods of services and client agents name, and those that they admit by a stored response
// of IAM. Unlike taskRoles, it assumes no role's account.
func (q *taskQuery) admittedRoles() (arns []string) {
	for _, m := range q.methods {
		if !q.forTasks[m] || m.Type != typeIAM || purposeOf(m.Method) == forController {
			continue
		}
		for _, p := range m.principals() {
			arns = append(arns, p.who)
		}
		for _, e := range q.IAMEntities {
			if m.trust.Admits(e.ARN, e.Tags) != taskrole.Denied {
				arns = append(arns, e.ARN)
			}
		}
	}
	slices.Sort(arns)
	return slices.DeleteFunc(slices.Compact(arns), func(arn string) bool {
		_, isRole := taskrole.ParseRole(arn)
		return !isRole
	})
}

// addTrusted adds the roles that a method for tasks admits.
func (q *taskQuery) addTrusted(roles roleSet, m *method) {
	for _, p := range m.principals() {
		if !strings.Contains(p.who, ":user/") {
			roles.add(p.who)
		}
	}
	for _, entry := range m.trust.Entries() {
		role := roles.add(arnOf(entry.Role))
		for _, s := range entry.Services {
			role.services = addServices(role.services, service{s.Name, cmp.Or(s.Namespace, m.Namespace)})
			role.gateway = cmp.Or(role.gateway, s.Gateway)
		}
	}
	for _, e := range q.IAMEntities {
		_, isRole := taskrole.ParseRole(e.ARN)
		way := m.trust.Admits(e.ARN, e.Tags)
		if !isRole || way == taskrole.Denied {
			continue
		}
		role := roles.add(e.ARN)
		role.hasResponse = true
		if way == taskrole.ByTags {
			role.patterns = union(role.patterns, []string{taggedPattern(e.ARN, e.Tags[taskrole.TagCluster])})
		}
		readsTag := way != taskrole.ByList && slices.Contains(m.IAMEntityTags, taskrole.TagServiceName)
		if name := e.Tags[taskrole.TagServiceName]; name != "" && readsTag {
			role.services = addServices(role.services, service{name: strings.ToLower(name)})
		}
	}
	// The ARN of somebody else's role can show that it has the path of task roles. Every role has the path "/".
	for _, l := range q.all {
		role, isRole := taskrole.ParseRole(l.principal.who)
		hasPath := func(bound string) bool {
			return !strings.HasSuffix(bound, ":role/*") && standsFor(bound, l.principal.who)
		}
		if isRole && role.Path != "/" && slices.ContainsFunc(m.BoundIAMPrincipalARNs, hasPath) {
			roles.add(l.principal.who)
		}
	}
}

// addHolder adds the role that has got t from a method for tasks. A token names no account, so each that could have issued it counts.
func (q *taskQuery) addHolder(roles roleSet, t *acl.Token) {
	for _, l := range q.all {
		if !hasUnknown(l.principal.name) || !q.forTasks[l.method] || l.method.Type != typeIAM || !l.method.hasIssued(t) {
			continue
		}
		role := roles.add(roleIn(l.principal.who, t.Entity()))
		// A token can outlast the response of IAM, and a web identity token needs none. Then any pattern can have admitted the role.
		if _, listed := l.method.trust.Listed(role.arn); !listed && !role.hasResponse {
			role.patterns = union(role.patterns, []string{l.principal.who})
		}
		tagged := slices.Contains(l.method.IAMEntityTags, taskrole.TagServiceName)
		if tagged && len(role.services) == 0 && len(t.ServiceIdentities) == 1 {
			role.services = []service{{t.ServiceIdentities[0].ServiceName, t.Namespace}}
		}
	}
}

// roleIn returns the ARN of a role in the account of a principal.
func roleIn(who, name string) string {
	return strings.TrimSuffix(accountARN(who), "root") + "role/" + name
}

// checkRoles reports what each role can write with all its logins together.
func (q *taskQuery) checkRoles(roles []*taskRole) {
	byRole := map[string][]*login{}
	var patterns []*login // one for each pattern of a method
	for _, l := range q.all {
		who := l.principal.who
		samePattern := func(other *login) bool { return other.method == l.method && other.principal.who == who }
		if !strings.Contains(who, "*") {
			byRole[roleKey(who)] = append(byRole[roleKey(who)], l)
		} else if !slices.ContainsFunc(patterns, samePattern) {
			patterns = append(patterns, l)
		}
	}
	for _, role := range roles {
		logins := slices.Clone(byRole[roleKey(role.arn)])
		for _, l := range patterns {
			logins = append(logins, q.loginsByPattern(l.method, l.principal, role)...)
		}
		q.checkRole(role, logins)
	}
}

// loginsByPattern returns the logins that role has because it matches a pattern of m.
func (q *taskQuery) loginsByPattern(m *method, pattern principal, role *taskRole) []*login {
	if !standsFor(pattern.who, role.arn) && !slices.Contains(role.patterns, pattern.who) {
		return nil
	}
	if _, listed := m.trust.Listed(role.arn); listed {
		return nil
	}
	if !role.isPattern() {
		pattern = pattern.withName(role.name())
	}
	return q.logins(m, pattern)
}

// methodWrites is what a role gets from one auth method, certainly or only if its tags or its session match.
type methodWrites struct {
	method            *method
	certain, possibly excess
}

func (q *taskQuery) checkRole(role *taskRole, logins []*login) {
	var all []*methodWrites
	var methods []string // that give it a service
	services := role.services
	for _, m := range q.methods {
		w := &methodWrites{method: m}
		for _, l := range logins {
			if l.method == m {
				q.addWrites(w, role, l)
			}
		}
		all = append(all, w)
		services = addServices(services, w.certain.services...)
		if len(w.certain.services) > 0 {
			methods = append(methods, m.String())
		}
	}

	// The role of a controller can have the path of task roles, and gets no service by that without a tag.
	isKnown := func(s service) bool { return s.name != taggedService }
	hasService := role.isPattern() || slices.ContainsFunc(services, isKnown)
	for _, w := range all {
		certain, possibly := w.certain.permissions, w.possibly.permissions
		if q.forTasks[w.method] && !hasService {
			certain, possibly = nil, nil
		}
		q.reportRole(finding.TaskRoleWritesTooMuch, role, w.method.String(), excess{permissions: certain})
		q.reportRole(finding.TaskAccessUnknown, role, w.method.String(), excess{possibly, possibleServices(w, all, role)})
	}

	hasTokenFinding := len(addServices(role.reported, services...)) == len(role.reported)
	if len(services) > 1 && len(methods) > 0 && role.gateway != terminatingGateway && !hasTokenFinding {
		q.reportRole(finding.TaskRoleWritesTooMuch, role, strings.Join(methods, " and "), excess{services: services})
	}
}

// addWrites adds the grants of a login that no finding about a binding rule covers.
func (q *taskQuery) addWrites(w *methodWrites, role *taskRole, l *login) {
	for _, g := range l.grants {
		name := fixedBy(g.conditions...)[unknown(entityName)]
		ofOtherRole := name != "" && !strings.EqualFold(name, role.name()) // which is checked by itself if it is a task's
		ofGateways := q.forTasks[l.method] && gatewayOf(g.rule.Selector) != ""
		if ofOtherRole || ofGateways || !q.byRule[g.rule].isEmpty() {
			continue
		}
		extra, services := q.writes(l, g)
		if q.forTasks[l.method] { // whose rules have no excess, unless the role of a controller has a service too
			permissions := q.difference(noRights, q.tokenRights(l.scope, []link{g.link}))
			extra = slices.DeleteFunc(slices.Clone(permissions), func(p Permission) bool {
				return p.Resource != acl.Controller.String() || p.Access != acl.Write.String()
			})
		}
		found := excess{permissions: extra}
		for _, s := range services {
			if len(l.conditions) > 0 && s.namespace == l.scope.Namespace { // a tag selects one of the namespaces
				s.namespace = ""
			}
			if s.name == taggedService && len(role.services) > 0 {
				s = role.services[0]
			}
			found.services = append(found.services, s)
		}
		if len(g.conditions) == 0 {
			w.certain = w.certain.with(found)
		} else {
			w.possibly = w.possibly.with(found)
		}
	}
}

// possibleServices returns the services that the conditions of w can add to those of another method. checkPairs compares the rules
// of one method.
func possibleServices(w *methodWrites, all []*methodWrites, role *taskRole) (added []service) {
	for _, other := range all {
		known := addServices(other.certain.services, other.possibly.services...)
		if other == w || len(known) == 0 {
			continue
		}
		for _, s := range w.possibly.services {
			if !slices.ContainsFunc(known, s.canBe) && !slices.ContainsFunc(role.services, s.canBe) {
				added = addServices(added, s)
			}
		}
	}
	return added
}

func (q *taskQuery) reportRole(code finding.Code, role *taskRole, method string, found excess) {
	if !found.isEmpty() {
		q.findings = append(q.findings, found.finding(code, role.name(), finding.Values{"method": method}, method))
	}
}

// Privilege is what some IAM roles get from an auth method that is not for the tasks of services, and no such task needs.
type Privilege struct {
	Method      string       // the auth method
	Who         string       // the ARN of a role, or a pattern
	Permissions []Permission // writes that every login gets
}

// Finding returns the finding for the case that a task has a role, and false if p is not for that role.
func (p Privilege) Finding(arn string) (finding.Finding, bool) {
	role := taskRole{arn: arn}
	found := excess{permissions: p.Permissions}
	return found.finding(finding.TaskRoleWritesTooMuch, role.name(), finding.Values{"method": p.Method}, p.Method), standsFor(p.Who, arn)
}

func (q *taskQuery) privileges() (all []Privilege) {
	for _, l := range q.all {
		if l.method.Type != typeIAM || q.forTasks[l.method] {
			continue
		}
		w := &methodWrites{}
		q.addWrites(w, &taskRole{}, l)
		if len(w.certain.permissions) > 0 {
			all = append(all, Privilege{Method: l.method.String(), Who: l.principal.who, Permissions: w.certain.permissions})
		}
	}
	return all
}
