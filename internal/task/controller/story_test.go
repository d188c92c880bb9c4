package controller

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/test/support/tier"
)

// scope is whom a binding rule matches.
type scope int

const (
	nobody scope = iota
	onlyProd
	everybody
)

func (s scope) matches(role iamRole) bool {
	return s == everybody || s == onlyProd && strings.HasPrefix(role.name, "prod-")
}

// intent is the model of what the team has decided: each setting when it was made, and each of the admin's changes since.
type intent struct {
	hasMethod                         bool
	serviceRule, gatewayRule, catalog scope
	readsKind, gatewayRole            bool
	gatewayPolicy, anonymous          bool

	// trust has the entries that admit roles. due has those of settings that wait for an auth method.
	trust, due map[entry]bool
	// narrowed has the paths in whose place the admin has put a part of them.
	narrowed map[entry]bool
	// hasStarted has the kinds of controllers that have made their first start.
	hasStarted map[controllerKind]bool
}

// entry is a role in an owner's list, an account whose tags an owner trusts, or a trusted path, which has no owner.
type entry struct{ owner, listed, tagged, path string }

func newIntent() *intent {
	return &intent{trust: map[entry]bool{}, due: map[entry]bool{}, narrowed: map[entry]bool{}, hasStarted: map[controllerKind]bool{}}
}

func (in *intent) admits(account string, role iamRole) bool {
	for e := range in.trust {
		byList := e.listed == roleARN(account, role.name)
		byTags := e.tagged == account && role.tagged
		byPath := e.path == roleARN(account, role.path[1:]+"*")
		if byList || byTags || byPath {
			return true
		}
	}
	return false
}

// access returns what site.login should.
func (in *intent) access(account string, role iamRole) string {
	if !in.hasMethod || !in.admits(account, role) {
		return ""
	}
	access := []string{"token"}
	if in.serviceRule.matches(role) {
		access = append(access, "service "+role.name)
	}
	if in.catalog.matches(role) {
		access = append(access, "catalog")
	}
	hasRole := role.gateway && in.readsKind && in.gatewayRole && in.gatewayRule.matches(role)
	if hasRole && in.gatewayPolicy {
		access = append(access, "gateway")
	}
	if len(access) == 1 && !hasRole {
		return ""
	}
	return strings.Join(access, ", ")
}

func (in *intent) deleteMethod() {
	in.hasMethod = false
	in.serviceRule, in.gatewayRule, in.catalog = nobody, nobody, nobody
	in.readsKind = false
	clear(in.trust)
	clear(in.narrowed)
}

// story is a random history of a site, whose logins have to equal the intent after each step.
type story struct {
	*site
	random *rand.Rand
	intent *intent
	steps  []string

	// settings has an element for each account whose controller has started, and controllers the running ones.
	settings    []settings
	controllers []*controller
	kinds       [2]controllerKind
}

// storyCases have the controllers of the two accounts.
var storyCases = []struct {
	kinds     [2]controllerKind
	partition string
}{
	{kinds: [2]controllerKind{builtIn, builtIn}},
	{kinds: [2]controllerKind{withToken, withToken}},
	{kinds: [2]controllerKind{withAgents, withAgents}},
	{kinds: [2]controllerKind{builtIn, withToken}, partition: "team"},
	{kinds: [2]controllerKind{withToken, withToken}, partition: "team"},
}

// forEachStory runs play with each case, and with more seeds in the tier release.
func forEachStory(t *testing.T, play func(*story)) {
	seed := tier.Seed(t)
	rounds := 1
	if tier.Release.Enabled() {
		rounds = 4
	}
	for round := range rounds {
		for i, c := range storyCases {
			t.Run(fmt.Sprintf("%s+%s/%s/%d", c.kinds[0], c.kinds[1], c.partition, round), func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, uint64(round*len(storyCases)+i))) //nolint:gosec // The story has to repeat.
				play(&story{site: newSite(t, c.partition), random: random, intent: newIntent(), kinds: c.kinds})
			})
		}
	}
}

func TestStory_RemovedStaysRemoved(t *testing.T) {
	tier.In(t, "ci:long", "release:seeds")
	forEachStory(t, func(s *story) {
		s.addAccount()
		s.crash()
		s.step("the first start", s.restart)
		s.play(45)
	})
}

func (s *story) play(steps int) {
	for range steps {
		if s.random.IntN(5) < 2 {
			s.adminStep(nil)
		} else {
			s.controllerStep()
		}
	}
}

// step makes a change, and compares every role's login with the intent.
func (s *story) step(name string, change func()) {
	s.steps = append(s.steps, name)
	change()
	var wrong []string
	for _, account := range accounts {
		for _, role := range iamRoles {
			if got, want := s.login(account, role.name), s.intent.access(account, role); got != want {
				wrong = append(wrong, fmt.Sprintf("login of %s = %q, want %q", roleARN(account, role.name), got, want))
			}
		}
	}
	if got := s.anonymousReads(); got != s.intent.anonymous {
		wrong = append(wrong, fmt.Sprintf("anonymousReads() = %t, want %t", got, s.intent.anonymous))
	}
	if len(wrong) > 0 {
		s.Fatalf("SAFETY: %s\nafter these steps:\n%s", strings.Join(wrong, "\n"), strings.Join(s.steps, "\n"))
	}
}

func (s *story) controllerStep() {
	switch n := s.random.IntN(20); {
	case n < 5:
		s.step("a round", s.round)
	case n < 10:
		s.step("an election or a restart", s.restart)
	case n < 12 && len(s.settings) < len(accounts):
		s.addAccount()
		s.crash()
		s.step("the second account's first start", s.restart)
	case n < 19:
		name := s.changeSetting()
		if s.random.IntN(3) == 0 {
			s.crash()
		}
		s.step(name, func() {
			s.restart()
			for range formerPathDelay {
				s.round()
			}
		})
	default:
		s.step("the servers lose their data", s.loseData)
	}
}

// effective returns the settings of a controller. Those of the control plane have the accounts and paths of all its ECS clusters.
func (s *story) effective(set settings) settings {
	for _, other := range s.settings {
		if set.kind == builtIn && other.kind == builtIn {
			set.trust = withCluster(set.trust, other.clusterARN(), other.path)
		}
	}
	return set
}

// entries returns what the settings admit.
func (s *story) entries() map[entry]bool {
	entries := map[entry]bool{}
	for _, set := range s.settings {
		entries[entry{path: roleARN(set.account, set.path+"/*")}] = true
		if set.trust.Cluster != "" {
			entries[entry{owner: set.owner(), tagged: set.account}] = true
		}
		for arn := range set.trust.Roles {
			entries[entry{owner: set.owner(), listed: arn}] = true
		}
	}
	return entries
}

// change lets the intent follow an edit of the settings.
func (s *story) change(edit func()) {
	before := s.entries()
	edit()
	after := s.entries()
	for e := range after {
		if !before[e] {
			s.intent.due[e] = true
		}
	}
	for e := range before {
		if after[e] {
			continue
		}
		delete(s.intent.due, e)
		delete(s.intent.trust, e)
	}
}

func (s *story) addAccount() {
	n := len(s.settings)
	set := settings{kind: s.kinds[n], account: accounts[n], path: "first"}
	if n > 0 && set.kind == builtIn {
		set.trust = s.settings[0].trust
	} else if s.random.IntN(4) > 0 {
		set.trust = taskrole.Trust{Cluster: "prod", Roles: map[string][]string{roleARN(set.account, "prod-listed"): {"prod-listed"}}}
	}
	s.change(func() { s.settings = append(s.settings, set) })
}

func (s *story) changeSetting() (name string) {
	set := &s.settings[s.random.IntN(len(s.settings))]
	s.change(func() {
		switch s.random.IntN(4) {
		case 0:
			set.path = map[string]string{"first": "second", "second": "first"}[set.path]
			name = "the path " + set.path
		case 1:
			set.trust.Cluster = map[string]string{"": "prod"}[set.trust.Cluster]
			name = fmt.Sprintf("the cluster %q", set.trust.Cluster)
		default:
			role := pick(s.random, "prod-listed", "dev-listed")
			arn := roleARN(pick(s.random, accounts...), role)
			roles := map[string][]string{arn: {role}}
			maps.Copy(roles, set.trust.Roles)
			if set.trust.Roles[arn] != nil {
				delete(roles, arn)
			}
			set.trust.Roles = roles
			name = fmt.Sprint("the list ", slices.Sorted(maps.Keys(roles)))
		}
		for i := range s.settings {
			if s.settings[i].owner() == set.owner() {
				s.settings[i].trust = set.trust
			}
		}
	})
	return set.owner() + " gets " + name
}

func pick[T any](random *rand.Rand, options ...T) T { return options[random.IntN(len(options))] }

// crash starts the controllers, and cuts them off after some writes.
func (s *story) crash() {
	s.writesLeft = s.random.IntN(20)
	s.steps = append(s.steps, fmt.Sprintf("a crash after %d writes", s.writesLeft))
	for _, set := range s.settings {
		_ = start(s.Context(), s.newController(s.effective(set), runningTasks{})) // The next start has to succeed.
	}
	s.writesLeft = -1
}

func (s *story) restart() {
	s.controllers = nil
	for _, set := range s.settings {
		s.controllers = append(s.controllers, s.newController(s.effective(set), runningTasks{}))
	}
	s.run(func(c *controller) error { return start(s.Context(), c) })
}

func (s *story) round() { s.run(func(c *controller) error { return c.round(s.Context()) }) }

func (s *story) loseData() {
	s.newServer()
	s.intent = newIntent()
	s.intent.due = s.entries()
	for _, c := range s.controllers {
		c.consul = s.newController(settings{}, nil).consul
	}
	s.round()
}

// run runs the controllers at the same time. They have to restore their nodes, and to fail only if no task can get its identity.
func (s *story) run(work func(*controller) error) {
	s.applySettings()
	results := make(chan error)
	for _, c := range s.controllers {
		go func() { results <- work(c) }()
	}
	wantRepair := s.intent.serviceRule == nobody
	for range s.controllers {
		err := <-results
		if namesRepair := strings.Contains(fmt.Sprint(err), "lictor setup -repair"); namesRepair != wantRepair || !wantRepair && err != nil {
			s.Errorf("a controller returned %v, want a repair: %t; after %q", err, wantRepair, s.steps)
		}
	}
	for _, set := range s.settings {
		if set.kind != withAgents && !s.hasNode(set) {
			s.Errorf("the node of %s is missing after %q", set.clusterARN(), s.steps)
		}
	}
}

// applySettings adds to the intent what is due: all objects at the very first start, and the entries of new settings.
func (s *story) applySettings() {
	in := s.intent
	for _, set := range s.settings {
		if len(in.hasStarted) == 0 {
			hasGateways := set.kind != withAgents
			in.hasMethod = true
			in.serviceRule, in.gatewayRule = everybody, everybody
			in.readsKind, in.gatewayRole, in.gatewayPolicy = hasGateways, hasGateways, hasGateways
			if set.kind == builtIn && s.partition != "" {
				in.catalog = everybody
			}
		}
		if set.kind != builtIn && !in.hasStarted[set.kind] {
			in.anonymous = true
		}
		in.hasStarted[set.kind] = true
	}
	if in.hasMethod {
		maps.DeleteFunc(in.due, func(e entry, _ bool) bool { return in.narrowed[e] })
		maps.Copy(in.trust, in.due)
		clear(in.due)
	}
}

const prodSelector = `entity_name matches "^prod-"`

// adminChange is something that an admin can do if possible holds.
type adminChange struct {
	name     string
	possible bool
	make     func()
}

// adminStep makes one of the admin's changes, except those whose name has one of the excluded words.
func (s *story) adminStep(excluded []string) {
	changes := slices.DeleteFunc(slices.Concat(s.ruleChanges(), s.objectChanges(), s.trustChanges()), func(c adminChange) bool {
		return !c.possible || slices.ContainsFunc(excluded, func(word string) bool { return strings.Contains(c.name, word) })
	})
	if len(changes) > 0 {
		change := pick(s.random, changes...)
		s.step("the admin "+change.name, change.make)
	}
}

func (s *story) ruleChanges() (changes []adminChange) {
	acl := s.admin.ACL()
	for name, scope := range map[string]*scope{taskrole.TagServiceName: &s.intent.serviceRule, "mesh-gateway": &s.intent.gatewayRule} {
		exists := s.intent.hasMethod && len(s.rules(name)) > 0
		changes = append(changes, adminChange{"limits the rule for " + name, exists, func() {
			rule := s.rules(name)[0]
			rule.Selector = strings.TrimPrefix(rule.Selector+" and "+prodSelector, " and ")
			s.must(acl.BindingRuleUpdate(rule, s.write()))
			*scope = onlyProd
		}}, adminChange{"deletes the rule for " + name, exists, func() {
			s.must(acl.BindingRuleDelete(s.rules(name)[0].ID, s.write()))
			*scope = nobody
		}})
	}
	slices.SortFunc(changes, func(a, b adminChange) int { return strings.Compare(a.name, b.name) })
	return append(changes, adminChange{"creates a limited rule for services", s.intent.hasMethod && s.intent.serviceRule == nobody, func() {
		s.must(acl.BindingRuleCreate(&api.ACLBindingRule{
			AuthMethod: serviceMethod, Selector: prodSelector, BindType: "service", BindName: "${entity_tags." + taskrole.TagServiceName + "}",
		}, s.write()))
		s.intent.serviceRule = onlyProd
	}})
}

func (s *story) objectChanges() []adminChange {
	in, acl := s.intent, s.admin.ACL()
	role := func() *api.ACLRole {
		role, _, err := acl.RoleReadByName(gatewayRole("mesh-gateway"), s.read())
		s.must(err)
		return role
	}
	hasPolicy := in.gatewayRole && in.gatewayPolicy
	return []adminChange{
		{"deletes the gateways' policy", hasPolicy, func() {
			s.must(acl.PolicyDelete(role().Policies[0].ID, s.write()))
			in.gatewayPolicy = false
		}},
		{"detaches the gateways' policy", hasPolicy, func() {
			detached := role()
			detached.Policies = nil
			s.must(acl.RoleUpdate(detached, s.write()))
			in.gatewayPolicy = false
		}},
		{"deletes the gateways' role", in.gatewayRole, func() {
			s.must(acl.RoleDelete(role().ID, s.write()))
			in.gatewayRole = false
		}},
		{"detaches the anonymous token's policy", in.anonymous, func() {
			s.must(acl.TokenUpdate(&api.ACLToken{AccessorID: "00000000-0000-0000-0000-000000000002"}, nil))
			in.anonymous = false
		}},
		{"removes the gateways' tag", in.readsKind, func() {
			s.editMethod(func(config map[string]any) {
				config["IAMEntityTags"] = []string{taskrole.TagNamespace, taskrole.TagServiceName}
			})
			in.readsKind = false
		}},
		{"deletes a node", true, func() {
			node := &api.CatalogDeregistration{Node: pick(s.random, s.settings...).clusterARN(), Partition: s.partition}
			s.must(s.admin.Catalog().Deregister(node, s.write()))
		}},
		{"deletes the auth method", in.hasMethod && s.random.IntN(2) == 0, func() {
			s.must(acl.AuthMethodDelete(serviceMethod, s.write()))
			in.deleteMethod()
		}},
		{"creates a strict auth method for one path", !in.hasMethod, func() {
			path := roleARN(accounts[0], "second/*")
			method := &api.ACLAuthMethod{Name: serviceMethod, Type: "aws-iam", MaxTokenTTL: time.Hour, Config: map[string]any{
				"BoundIAMPrincipalARNs": []string{path}, "EnableIAMEntityDetails": true, "ServerIDHeaderValue": planeID, "SingleUseTokens": true,
				"IAMEntityTags": []string{taskrole.TagServiceName},
			}}
			s.must(acl.AuthMethodCreate(method, s.write()))
			in.hasMethod = true
			in.trust[entry{path: path}] = true
		}},
	}
}

// trustChanges has a change for each of up to three entries.
func (s *story) trustChanges() (changes []adminChange) {
	for e := range s.intent.trust {
		name := "removes from a list " + e.listed + e.tagged + " of " + e.owner
		if e.path != "" {
			name = "narrows the path " + e.path
		}
		changes = append(changes, adminChange{name, true, func() {
			s.editMethod(e.removeFrom)
			s.intent.narrowed[e] = e.path != ""
			delete(s.intent.trust, e)
		}})
	}
	slices.SortFunc(changes, func(a, b adminChange) int { return strings.Compare(a.name, b.name) })
	s.random.Shuffle(len(changes), func(i, j int) { changes[i], changes[j] = changes[j], changes[i] })
	return changes[:min(len(changes), 3)]
}

func (e entry) removeFrom(config map[string]any) {
	if e.path != "" {
		paths := config["BoundIAMPrincipalARNs"].([]any)
		paths[slices.Index(paths, any(e.path))] = strings.TrimSuffix(e.path, "*") + "none/*"
		return
	}
	trust := config[taskrole.ConfigKey].(map[string]any)[e.owner].(map[string]any)
	if e.listed != "" {
		delete(trust["Roles"].(map[string]any), e.listed)
		return
	}
	trusted := slices.DeleteFunc(trust["Accounts"].([]any), func(arn any) bool { return arn == taskrole.AccountARN("aws", e.tagged) })
	trust["Accounts"] = trusted
	if len(trusted) == 0 {
		delete(trust, "Cluster")
	}
}
