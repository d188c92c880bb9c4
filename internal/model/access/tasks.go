package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// taskQuery finds in the derived access what tasks can write beyond their needs. It reports a cause once: as the binding rule of a
// method for tasks, or else as the role that gets it from several methods. The tokens that tasks have are reported besides.
type taskQuery struct {
	*deriver
	methods  []*method
	all      []*login
	forTasks map[*method]bool

	byRule   map[*authmethod.BindingRule]excess
	possibly map[*authmethod.BindingRule]excess // if a principal matches two selectors
	findings []finding.Finding
}

// queryTasks sets the fields of result that are about tasks.
func (d *deriver) queryTasks(methods []*method, logins []*login, result *Result) {
	q := &taskQuery{
		deriver: d, methods: methods, all: logins, forTasks: map[*method]bool{},
		byRule: map[*authmethod.BindingRule]excess{}, possibly: map[*authmethod.BindingRule]excess{},
	}
	for _, m := range methods {
		q.forTasks[m] = q.isForTasks(m)
	}
	q.checkRules()
	roles := q.taskRoles()
	q.checkTokens(roles)
	q.checkRoles(roles)
	q.checkIssuers()
	result.Tasks = q.findings
	result.Privileges = q.privileges()
	result.TaskRoles = q.admittedRoles()
}

func (m *method) bindsService() bool {
	return slices.ContainsFunc(m.rules, func(r *authmethod.BindingRule) bool { return r.BindType == authmethod.BindService })
}

func (m *method) hasIssued(t *acl.Token) bool {
	return strings.EqualFold(m.Name, t.AuthMethod) && m.Partition == t.Partition && m.Namespace == cmp.Or(t.AuthMethodNamespace, t.Namespace)
}

func (q *taskQuery) isForTasks(m *method) bool {
	if use := purposeOf(m.Method); use != notOfSetup {
		return use != forPeople
	}
	if m.Type == typeIAM && (m.bindsService() || m.HasConfigKey("LeaseMetaKey") || len(m.TaskRoles) > 0) {
		return true
	}
	return slices.ContainsFunc(q.Tokens, func(t *acl.Token) bool { return m.hasIssued(t) && q.isOfTask(t) })
}

// isOfTask reports whether a task of the mesh has t. A pipeline can be an ECS task too.
func (q *taskQuery) isOfTask(t *acl.Token) bool {
	return t.Task() != "" && (q.ProxyKinds[t.Task()] != "" || len(t.ServiceIdentities) > 0 || t.ClaimedTask() != "")
}

// checkRules reports the binding rules of the methods for tasks.
func (q *taskQuery) checkRules() {
	for _, l := range q.all {
		if q.forTasks[l.method] {
			q.checkGrants(l)
			q.checkPairs(l)
		}
	}
	for _, m := range q.methods {
		if !q.forTasks[m] {
			continue
		}
		// A rule that matches nobody yet applies to the next role that is trusted.
		for _, l := range q.logins(m, principal{identities: []identity{{}}}) {
			q.checkGrants(l)
		}
		for _, rule := range m.rules {
			q.reportRule(m, rule)
			q.reportChosenNode(m, rule)
		}
	}
}

func (q *taskQuery) reportRule(m *method, rule *authmethod.BindingRule) {
	code, found := finding.BindingRuleGrantsTooMuch, q.byRule[rule]
	switch {
	case found.hasAllNodes():
		code = finding.BindingRuleGrantsAllNodes
	case found.isEmpty():
		code, found = finding.TaskAccessUnknown, q.possibly[rule]
	}
	if !found.isEmpty() {
		who := fmt.Sprint(rule.Selector, slices.Sorted(slices.Values(m.BoundIAMPrincipalARNs)), m.TaskRoles)
		q.findings = append(q.findings, found.finding(code, rule.ID, finding.Values{"method": m.String()}, who))
	}
}

// reportChosenNode reports the single roles to which a rule gives the node with their session's name. ECS names a session by its task,
// but any other caller chooses the name. So only a role of a running task is left to the line assume-role.
func (q *taskQuery) reportChosenNode(m *method, rule *authmethod.BindingRule) {
	var roles []string
	for _, l := range q.all {
		who := l.principal.who
		if _, isRole := taskrole.ParseRole(who); l.method != m || !isRole || strings.Contains(who, "*") {
			continue
		}
		getsNode := slices.ContainsFunc(l.grants, func(g grant) bool {
			isNode := g.link.kind == authmethod.BindNode || g.link.name == "builtin/node"
			return g.rule == rule && isNode && strings.Contains(g.link.name+g.link.variable, unknown("session_name"))
		})
		if getsNode && !slices.ContainsFunc(q.Tasks, func(t taskrole.RunningTask) bool { return roleKey(t.Role) == roleKey(who) }) {
			roles = union(roles, []string{who})
		}
	}
	if len(roles) > 0 {
		f := finding.New(finding.RoleChoosesNode, finding.Subject{Name: rule.ID}, finding.Values{"method": m.String(), "roles": list(roles)})
		f.Key = fmt.Sprint(rule.Selector, m.BoundIAMPrincipalARNs, m.TaskRoles)
		q.findings = append(q.findings, f)
	}
}

// finding returns a finding whose acceptance is bound to the excess, and to who gets it.
func (e excess) finding(code finding.Code, subject string, values finding.Values, who string) finding.Finding {
	values["permissions"] = e.String()
	f := finding.New(code, finding.Subject{Name: subject}, values)
	f.Key = who + e.extent()
	return f
}

// writes returns what one grant of a login can write. The other grants can only deny some of it.
func (q *taskQuery) writes(l *login, g grant) ([]Permission, []service) {
	n := needs{gateway: l.gatewayFor(g)}
	use := purposeOf(l.method.Method)
	n.controller = q.forTasks[l.method] && (use == forController || use == notOfSetup && !l.method.bindsService())

	nodeTemplate := cmp.Or(g.rule.BindVars, &authmethod.BindVars{Name: g.rule.BindName}).Name
	if g.link.policy == nil && g.link.role == nil && len(authmethod.Variables(nodeTemplate)) > 0 {
		n.ownsNode = func(name string) bool { return strings.EqualFold(name, cmp.Or(g.link.variable, g.link.name)) }
	}
	return n.split(l.scope, q.difference(noRights, q.tokenRights(l.scope, []link{g.link})))
}

// gatewayFor returns the kind of the gateways that get g, "" if other tasks can.
func (l *login) gatewayFor(g grant) string {
	kind := gatewayOf(g.rule.Selector)
	if l.principal.listed {
		kind = cmp.Or(kind, l.principal.identities[0].Variables["entity_tags."+taskrole.TagGatewayKind])
	}
	return kind
}

// applies reports whether a principal of l can get g. A pattern does not stand for the roles in the list.
func (l *login) applies(g grant) bool {
	name := fixedBy(g.conditions...)[unknown(entityName)]
	_, listed := l.method.trust.Listed(roleIn(l.principal.who, name))
	return name == "" || !listed
}

func (q *taskQuery) checkGrants(l *login) {
	for _, g := range l.grants {
		extra, services := q.writes(l, g)
		if len(services) < 2 || l.gatewayFor(g) == terminatingGateway {
			services = nil
		}
		q.byRule[g.rule] = q.byRule[g.rule].with(excess{extra, services})
	}
}

// checkPairs finds the rules that add a second service to a login.
func (q *taskQuery) checkPairs(l *login) {
	services := make([][]service, len(l.grants))
	for i, g := range l.grants {
		if l.applies(g) && l.gatewayFor(g) != terminatingGateway {
			_, services[i] = q.writes(l, g)
		}
	}
	for i, g := range l.grants {
		for j, other := range l.grants {
			if len(services[i]) == 0 || len(services[j]) == 0 || g.rule == other.rule || serviceRank(other.rule) > serviceRank(g.rule) {
				continue
			}
			values := fixedBy(slices.Concat(l.conditions, g.conditions, other.conditions)...)
			exclusive := fixedBy(g.conditions...).excludes(fixedBy(other.conditions...))
			if exclusive || len(values.fill(slices.Concat(services[i], services[j]))) < 2 {
				continue
			}
			found := q.possibly
			if len(g.conditions) == 0 || len(other.conditions) == 0 || slices.Equal(g.conditions, other.conditions) {
				found = q.byRule
			}
			found[g.rule] = found[g.rule].with(excess{services: services[i]})
		}
	}
}

// serviceRank is lowest for the rule that most likely gives a task its own service. Of two rules, the other one is reported.
func serviceRank(rule *authmethod.BindingRule) int {
	switch {
	case rule.BindType != authmethod.BindService:
		return 2
	case len(authmethod.Variables(rule.BindName)) == 0:
		return 1
	}
	return 0
}

// checkTokens reports the tokens that tasks have, by auth method, since accessors change with each deployment.
func (q *taskQuery) checkTokens(roles []*taskRole) {
	byName := map[string][]*taskRole{}
	for _, role := range roles {
		name := strings.ToLower(role.name())
		byName[name] = append(byName[name], role)
	}
	reported := map[string]bool{}
	for _, t := range q.Tokens {
		own := byName[strings.ToLower(t.Entity())]
		if t.Task() == "" || !q.isOfTask(t) && len(own) == 0 {
			continue
		}
		found := q.tokenExcess(t)
		if found.isEmpty() {
			continue
		}
		for _, role := range own {
			role.reported = addServices(role.reported, found.services...)
		}

		code := finding.TaskTokenWritesTooMuch
		if found.hasAllNodes() {
			code = finding.TaskTokenWritesAllNodes
		}
		scope := t.Scope
		scope.Namespace = cmp.Or(t.AuthMethodNamespace, t.Namespace)
		f := found.finding(code, qualified(scope, t.AuthMethod), finding.Values{"accessor": t.AccessorID}, "")
		if !reported[f.Name+f.Key] {
			reported[f.Name+f.Key] = true
			q.findings = append(q.findings, f)
		}
	}
}

func (q *taskQuery) tokenExcess(t *acl.Token) excess {
	links := q.tokenLinks(t)
	permissions := q.difference(noRights, q.tokenRights(t.Scope, links))
	_, services := needs{}.split(t.Scope, permissions)

	n := needs{gateway: cmp.Or(q.ProxyKinds[t.Task()], gatewayByRole(links)), controller: len(services) == 0}
	n.ownsNode = func(name string) bool {
		entity := strings.ToLower(t.Entity())
		return strings.Contains(name, t.Task()) || entity != "" && strings.Contains(name, entity)
	}
	extra, _ := n.split(t.Scope, permissions)
	if len(services) < 2 || n.gateway == terminatingGateway {
		services = nil
	}
	return excess{extra, services}
}

// gatewayByRole recognizes a gateway that is not registered yet, or any more, by the role that controllers create for it.
func gatewayByRole(links []link) string {
	for _, kind := range []string{meshGateway, terminatingGateway} {
		if slices.ContainsFunc(links, func(l link) bool { return l.role != nil && l.name == "consul-ecs-"+kind+"-role" }) {
			return kind
		}
	}
	return ""
}

// checkIssuers reports the other methods that accept the tokens which AWS issues to any role. Their claims decide, and are unknown.
func (q *taskQuery) checkIssuers() {
	for _, l := range q.all {
		m := l.method
		if q.forTasks[m] || !awsIssuer.MatchString(cmp.Or(m.BoundIssuer, m.OIDCDiscoveryURL)) {
			continue
		}
		for _, g := range l.grants {
			if extra, _ := q.writes(l, g); len(extra) > 0 {
				f := excess{permissions: extra}.finding(finding.TaskAccessUnknown, g.rule.ID, finding.Values{"method": m.String()}, g.rule.Selector)
				q.findings = append(q.findings, f)
			}
		}
	}
}
