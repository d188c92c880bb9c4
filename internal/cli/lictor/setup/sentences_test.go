package setup

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	ownMethod = "by-hand"
	foreignID = "other.example"
)

// sentenceRun makes random set-ups on a real server, and tries with real logins what each line of the review excludes.
type sentenceRun struct {
	*accessRun
	methods []string
	known   []string                 // the task roles that are listed, or have logged in
	kept    map[*api.ACLToken]string // the tokens of earlier logins, with their roles
	broken  map[review.ID]string     // what has succeeded although a line excludes it
}

// ownServices has the service of each task role, as namespace/name. The controller has none.
var ownServices = map[string]string{"web": "default/web", "edge": "default/edge", "cart": "default/cart", "pay": "shop/pay"}

var provenLines = []review.ID{
	review.TaskTokens, review.AnonymousToken, review.AdminTokens, review.StaticTokens, review.TokenExpiry, review.SetupDrift,
	review.LoginTokens, review.LoginBinding, review.LoginReplay, review.LoginExpiry, review.TrustedRoles,
}

func TestReview_MetIsTrue(t *testing.T) {
	tier.In(t, "ci:long", "release:review")
	seed := tier.Seed(t)
	r := newSentenceRun(t, seed)
	empty, _, err := r.client.Snapshot().Save(nil)
	r.must(err)
	snapshot, err := io.ReadAll(empty)
	r.must(cmp.Or(err, empty.Close()))

	mistakes := r.mistakes()
	setups := len(mistakes)
	if tier.Release.Enabled() {
		setups = 500
	}
	met, notMet, refuted := map[review.ID]int{}, map[review.ID]int{}, map[review.ID]int{}
	for i := range setups {
		r.must(r.client.Snapshot().Restore(nil, bytes.NewReader(snapshot)))
		r.setUp(mistakes[i%len(mistakes)], pick(r.Rand, mistakes...))
		t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "") // the servers alone have to know it
		lines := r.review().Lines
		r.tryAll()
		for _, id := range provenLines {
			if r.broken[id] != "" {
				refuted[id]++
			}
			if lines.Find(id).Status != review.Met {
				notMet[id]++
				continue
			}
			met[id]++
			if r.broken[id] != "" {
				t.Errorf("SAFETY: %s is met, but %s; seed %d, set-up %d:\n%s", id, r.broken[id], seed, i, strings.Join(r.history, "\n"))
			}
		}
	}
	t.Logf("REPORT: the review beside real logins: %d set-ups, %v; met %v, not met %v, of which a request has shown %v", setups, r.counts,
		met, notMet, refuted)
	for _, id := range provenLines {
		if setups >= len(mistakes) && (met[id] == 0 || refuted[id] == 0) {
			t.Errorf("%s was met %d times and refuted %d times, want both", id, met[id], refuted[id])
		}
	}
}

// What setup writes has no finding, also with gateways, partitions, and a controller whose role has the path of task roles.
func TestReview_TasksAfterSetup(t *testing.T) {
	r := newSentenceRun(t, 1)
	for _, partition := range []string{"default", "east"} {
		r.file["partition"], r.file["role_path"] = partition, "/consul-ecs/"
		r.file["controllers"] = []object{{"role": demoRoles + "consul-ecs/controller", "cluster": ecsARN}}
		r.file["roles"] = roleList{
			demoRoles + "web": {"web"}, demoRoles + "edge": {"mesh-gateway:edge"}, demoRoles + "out": {"terminating-gateway:out.shop"},
			demoRoles + "in": {"api-gateway:in"},
		}
		r.apply()
	}
	for _, role := range []string{"web", "edge", "cart", "pay"} {
		for _, method := range []string{serviceMethod, clientMethod} {
			want := method == serviceMethod || r.file["roles"].(roleList)[demoRoles+role] == nil
			if _, login := r.prepareLogin(role, method, reviewedID); r.succeeds(login) != want {
				t.Errorf("the login of %s with %s succeeds: %t, want %t", role, method, !want, want)
			}
		}
	}
	if l := r.review().Lines.Find(review.TaskTokens); l.Status != review.Met {
		t.Errorf("task-tokens has %+v, want nothing", l.Findings)
	}
}

func newSentenceRun(t *testing.T, seed uint64) *sentenceRun {
	var roles []awslocal.Role
	for i, name := range strings.Fields("Viewers Operators controller web edge cart pay stranger") {
		role := awslocal.Role{
			Name: name, Path: "/", ID: fmt.Sprintf("AROA%017d", i), Trust: awslocal.Trust{Service: []string{"ecs-tasks.amazonaws.com"}},
			Permissions: []awslocal.Permission{{Action: []string{"iam:GetRole"}, Resource: []string{"*"}}},
		}
		switch name {
		case "cart":
			role.Tags = map[string]string{taskrole.TagServiceName: name, taskrole.TagCluster: "prod"}
		case "pay":
			role.Path = "/consul-ecs/"
			role.Tags = map[string]string{taskrole.TagServiceName: name, taskrole.TagNamespace: "shop"}
		case "stranger":
			role.Tags = map[string]string{taskrole.TagServiceName: name}
		}
		roles = append(roles, role)
	}
	r := &sentenceRun{accessRun: startAccessRun(t, rand.New(rand.NewPCG(seed, 0)), roles)}
	r.put("namespace", object{"Name": "shop"})
	return r
}

func (r *sentenceRun) write(path string, body object) {
	r.history = append(r.history, fmt.Sprint(path, " ", body))
	r.put(path, body)
}

// setUp applies a random file, and makes one or two mistakes while tasks start and stop.
func (r *sentenceRun) setUp(first, second func()) {
	r.history, r.static = nil, nil
	r.methods = slices.Clone(accessMethods)
	r.known = []string{"web", "edge", "controller"}
	r.kept = map[*api.ACLToken]string{}
	r.file = reviewedFile()
	r.file["role_path"] = "/consul-ecs/"
	r.file["roles"] = roleList{demoRoles + "web": {"web"}, demoRoles + "edge": {pick(r.Rand, "edge", "mesh-gateway:edge")}}
	if r.IntN(4) == 0 {
		r.addPerson()
	}
	r.apply()

	steps := []func(){first, r.startTasks}
	if r.IntN(3) == 0 {
		steps = append(steps, second)
	}
	r.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range steps {
		step()
	}
}

func (r *sentenceRun) apply() {
	r.history = append(r.history, fmt.Sprint("setup ", r.file))
	r.setup(r.file, "-yes")
}

func (r *sentenceRun) taskRole() string {
	return demoRoles + pick(r.Rand, "web", "edge", "cart", "pay")
}

// addPerson gives the role of a task a second use in the file.
func (r *sentenceRun) addPerson() {
	switch key := pick(r.Rand, "viewers", "operators", "admins", "namespace_operators", "call_as", "controllers"); key {
	case "namespace_operators", "call_as":
		r.file[key] = roleList{r.taskRole(): {"shop"}}
	case "controllers":
		r.file[key] = []object{{"role": r.taskRole(), "cluster": ecsARN}}
	default:
		r.file[key] = append(r.file[key].([]string), r.taskRole())
	}
}

// startTasks leaves each role unused, with a registered task, with only a token, or idle after a logout.
func (r *sentenceRun) startTasks() {
	for _, role := range []string{"web", "cart", "pay"} {
		state := pick(r.Rand, "unused", "running", "running", "logged in", "logged out")
		if state == "unused" {
			continue
		}
		task, login := r.prepareLogin(role, serviceMethod, reviewedID)
		token, _, err := r.client.ACL().Login(login, nil)
		if err != nil {
			continue
		}
		r.history = append(r.history, role+" is "+state)
		r.known = append(r.known, role)
		if state == "logged out" {
			_, err = r.client.ACL().Logout(&api.WriteOptions{Token: token.SecretID})
			r.must(err)
			continue
		}
		r.kept[token] = role
		if state == "running" {
			r.put("catalog/register", object{"Node": ecsARN, "Address": "127.0.0.1", "Service": object{
				"Kind": "connect-proxy", "ID": task.ID, "Service": role + "-sidecar-proxy", "Port": 1, "Namespace": token.Namespace,
				"Proxy": object{"DestinationServiceName": role}, "Meta": object{"task-id": task.ID, "task-arn": task.ARN},
			}})
		}
	}
}

// policy creates a policy and a role of one name, in the default namespace.
func (r *sentenceRun) policy(rules ...string) string {
	if len(rules) == 0 {
		rules = []string{
			`key_prefix "" { policy = "write" }`, `service "db" { policy = "write" }`, `service "web" { policy = "write" }`, `mesh = "write"`,
			`service_prefix "a" { policy = "write" }`, `service "db" { policy = "read" intentions = "write" }`, `operator = "write"`,
			`namespace "shop" { service "web" { policy = "write" } }`, `node "n1" { policy = "write" }`, `acl = "write"`, `routing = "write"`,
		}
	}
	name := fmt.Sprint("p", len(r.history))
	r.write("acl/policy", object{"Name": name, "Rules": pick(r.Rand, rules...)})
	r.write("acl/role", object{"Name": name, "Policies": named(name)})
	return name
}

func (r *sentenceRun) bind(method, kind, name string) {
	rule := object{"AuthMethod": method, "BindType": kind, "BindName": name}
	rule["Selector"] = pick(r.Rand, "", "", `entity_name == "web"`, `entity_name == "cart"`, `entity_name matches "^(pay|Viewers)$"`)
	if name == "builtin/service" || name == "builtin/node" {
		rule["BindVars"] = object{"name": pick(r.Rand, "api", "n1")}
	}
	r.write("acl/binding-rule", rule)
}

// addMethod creates a strict auth method, as for a pipeline or another team.
func (r *sentenceRun) addMethod() string {
	if !slices.Contains(r.methods, ownMethod) {
		r.methods = append(r.methods, ownMethod)
		r.write("acl/auth-method", object{"Name": ownMethod, "Type": "aws-iam", "MaxTokenTTL": "1h", "Config": object{
			"BoundIAMPrincipalARNs": []string{pick(r.Rand, demoRoles+"web", demoRoles+"cart", demoRoles+"consul-ecs/*", demoRoles+"*")},
			"ServerIDHeaderValue":   reviewedID, "SingleUseTokens": true, "EnableIAMEntityDetails": true,
		}})
	}
	return ownMethod
}

func (r *sentenceRun) edits(change func(m, config object)) func() {
	return func() {
		r.editMethod(serviceMethod, func(m, config object) {
			change(m, config)
			r.history = append(r.history, fmt.Sprint("method ", m))
		})
	}
}

func (r *sentenceRun) addToken(policy string, ttl time.Duration) {
	token, _, err := r.client.ACL().TokenCreate(&api.ACLToken{Roles: []*api.ACLLink{{Name: policy}}, ExpirationTTL: ttl}, nil)
	r.must(err)
	r.history = append(r.history, fmt.Sprint("token with ", policy, " for ", ttl))
	r.static = append(r.static, token)
}

// mistakes returns what a platform team does to a cluster. Some choices are harmless.
func (r *sentenceRun) mistakes() []func() {
	ofTasks := func() string { return pick(r.Rand, serviceMethod, serviceMethod, clientMethod) }
	person := func() {
		r.addPerson()
		r.apply()
	}
	return []func(){
		func() {}, person, person, person, person,
		func() { r.bind(ofTasks(), pick(r.Rand, "policy", "role"), r.policy()) },
		func() { r.bind(ofTasks(), "service", pick(r.Rand, "db", "web")) },
		func() { r.bind(ofTasks(), "node", "n1") },
		func() {
			r.bind(ofTasks(), "templated-policy", "builtin/"+pick(r.Rand, "dns", "service", "node", "nomad-client"))
		},
		func() { r.bind(ofTasks(), "role", pick(r.Rand, people.Operator, "consul-ecs-mesh-gateway-role")) },
		func() { r.bind(people.Method, "role", pick(r.Rand, people.Admin, r.policy())) },
		func() { r.bind(r.addMethod(), "policy", r.policy()) },
		func() { r.bind(r.addMethod(), "role", people.Admin) },
		func() { r.bind(r.addMethod(), "service", "db") },
		func() {
			r.file["viewers"] = []string{demoRoles + "Viewers", r.taskRole()}
			r.apply()
			policy := r.policy()
			r.edit("acl/role/name/"+people.Viewer, "acl/role/", func(o object) { add(o, "Policies", object{"Name": policy}) })
		},
		func() {
			r.file["roles"].(roleList)[demoRoles+"web"] = []string{"web", pick(r.Rand, "api", "web.shop")}
			r.apply()
		},
		func() {
			r.write("namespace/"+pick(r.Rand, "default", "shop"), object{"ACLs": object{"PolicyDefaults": named(r.policy())}})
		},
		func() { r.write("acl/token/"+acl.AnonymousAccessor, object{"Policies": named(r.policy())}) },
		func() {
			r.write("acl/token/"+acl.AnonymousAccessor, object{"Roles": named(r.policy(`operator = "write"`))})
		},
		func() { r.addToken(r.policy(), time.Hour) },
		func() { r.addToken(r.policy(), 0) },
		func() { // the tokens outlast a rule that was added for a while
			id := r.policy(`service "db" { policy = "write" }`, `key_prefix "" { policy = "write" }`)
			rule, _, err := r.client.ACL().BindingRuleCreate(&api.ACLBindingRule{AuthMethod: serviceMethod, BindType: "policy", BindName: id}, nil)
			r.must(err)
			_, login := r.prepareLogin("web", serviceMethod, reviewedID)
			if token, _, err := r.client.ACL().Login(login, nil); err == nil {
				r.kept[token] = "web"
			}
			_, err = r.client.ACL().BindingRuleDelete(rule.ID, nil)
			r.must(err)
		},
		r.edits(func(_, config object) { add(config, "OtherServerIDs", foreignID) }),
		r.edits(func(_, config object) { config["SingleUseTokens"] = false }),
		r.edits(func(_, config object) { add(config, "BoundIAMPrincipalARNs", demoRoles+"*") }),
		r.edits(func(m, config object) {
			m["MaxTokenTTL"] = "2400h"
			delete(config, "MaxTokenLifetime")
		}),
	}
}

// tryAll tries what the lines exclude, with the existing tokens and with new logins of each role at each auth method.
func (r *sentenceRun) tryAll() {
	r.broken = map[review.ID]string{}
	anonymous := &api.ACLToken{AccessorID: "anonymous"}
	if allowed := r.allowed(anonymous); len(allowed) > 0 {
		r.broken[review.AnonymousToken] = "a request without a token may " + allowed[0]
	}
	for _, token := range append(r.static, anonymous) {
		if got := writesOf(r.allowed(token), "acl", "operator", "intention", "routing", "revocation"); len(got) > 0 {
			r.broken[review.AdminTokens] = fmt.Sprint("token ", token.AccessorID, " may ", got)
		}
	}
	for _, token := range slices.Concat(r.static, slices.Collect(maps.Keys(r.kept))) {
		self, _, err := r.client.ACL().TokenReadSelf(&api.QueryOptions{Token: token.SecretID})
		if err == nil && self.AuthMethod == "" {
			r.broken[review.StaticTokens] = "a token works without a login"
		}
		if err == nil && lastsTooLong(self) {
			r.broken[review.TokenExpiry] = "a token lasts longer"
		}
	}

	for _, role := range r.roles {
		var obtained []string
		byMethod := map[string][]string{}
		for _, method := range r.methods {
			byMethod[method] = r.tryLogin(role.Name, method)
			obtained = append(obtained, byMethod[method]...)
		}
		for token, holder := range r.kept {
			if holder != role.Name {
				continue
			}
			allowed := r.allowed(token)
			r.checkTask(holder, allowed)
			if i := slices.IndexFunc(allowed, func(what string) bool { return !slices.Contains(byMethod[token.AuthMethod], what) }); i >= 0 {
				r.broken[review.LoginTokens] = "only an earlier token of " + holder + " may " + allowed[i]
			}
		}
		r.checkTask(role.Name, obtained)
		if got := writesOf(obtained, acl.ResourceWords()...); role.Name == "Viewers" && len(got) > 0 {
			r.broken[review.SetupDrift] = fmt.Sprint("a viewer may ", got)
		}
	}
	if _, login := r.prepareLogin("web", serviceMethod, foreignID); r.succeeds(login) {
		r.broken[review.LoginBinding] = "a login for another server ID works"
	}
}

func lastsTooLong(token *api.ACLToken) bool {
	return token.ExpirationTime == nil || time.Until(*token.ExpirationTime) > review.MaxLifetime
}

func (r *sentenceRun) succeeds(login *api.ACLLoginParams) bool {
	_, _, err := r.client.ACL().Login(login, nil)
	return err == nil
}

// tryLogin returns what a new login may do.
func (r *sentenceRun) tryLogin(role, method string) []string {
	_, login := r.prepareLogin(role, method, reviewedID)
	token, _, err := r.client.ACL().Login(login, nil)
	if err != nil {
		r.counts["denied logins"]++
		return nil
	}
	r.counts["logins"]++
	allowed := r.allowed(token)
	if role == "stranger" {
		r.broken[review.TrustedRoles] = "a role without a list, a path or a cluster's tag logs in with " + method
	}
	if lastsTooLong(token) {
		r.broken[review.LoginExpiry] = "a token of " + method + " lasts longer"
	}
	if role == "web" && r.succeeds(login) {
		r.broken[review.LoginReplay] = "a login with " + method + " works twice"
	}
	if got := writesOf(allowed, "acl", "operator", "intention", "routing"); method != people.Method && len(got) > 0 {
		r.broken[review.SetupDrift] = fmt.Sprint("a login with ", method, " may ", got)
	}
	return allowed
}

// allowed returns what the server allows a token, each as "ACCESS RESOURCE NAMESPACE/NAME".
func (r *sentenceRun) allowed(token *api.ACLToken) (all []string) {
	for _, namespace := range []string{"default", "shop"} {
		for _, got := range r.authorize(token, tenancy.Scope{Partition: "default", Namespace: namespace}) {
			r.counts["decisions"]++
			if got.Allow {
				all = append(all, fmt.Sprintf("%s %s %s/%s", got.Access, got.Resource, namespace, got.Segment))
			}
		}
	}
	return all
}

func writesOf(allowed []string, resources ...string) []string {
	return slices.DeleteFunc(slices.Clone(allowed), func(what string) bool {
		words := strings.Fields(what)
		return words[0] != "write" || !slices.Contains(resources, words[1])
	})
}

// checkTask looks for writes to other services, the mesh or ACLs, if the servers can know role as a task's.
func (r *sentenceRun) checkTask(role string, allowed []string) {
	isController := r.file["controllers"].([]object)[0]["role"] == demoRoles+"controller"
	if !slices.Contains(r.known, role) || role == "controller" && !isController {
		return
	}
	excluded := []string{"acl", "operator", "intention", "routing", "revocation", "keyring", "peering", "node", "service"}
	if role != "controller" {
		excluded = append(excluded, "controller")
	}
	if !slices.Contains(r.file["roles"].(roleList)[demoRoles+role], "mesh-gateway:edge") {
		excluded = append(excluded, "mesh")
	}
	got := slices.DeleteFunc(writesOf(allowed, excluded...), func(what string) bool { return what == "write service "+ownServices[role] })
	if len(got) > 0 {
		r.broken[review.TaskTokens] = fmt.Sprint("the role ", role, " may ", got)
	}
}
