package setup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/tier"
)

// accessRun changes the ACLs of a real server, and reads its review as a person would who knows the IAM roles.
type accessRun struct {
	*site
	*rand.Rand
	http    *http.Client
	file    object
	roles   []awslocal.Role
	static  []*api.ACLToken
	history []string
	counts  map[string]int
}

var (
	accessNamespaces = []string{"default", "shop", "shop-eu"}
	accessObjects    = []string{"x-web", "x-cart", "x-Viewers", "extra"} // a policy and a role in each namespace
	accessMethods    = []string{serviceMethod, clientMethod, people.Method, aclsetup.ControllerMethod(ecsARN)}
)

func TestReview_EqualsLogins(t *testing.T) {
	tier.In(t, "ci:long", "release:review")
	seed, rounds := uint64(1), 12
	if tier.Release.Enabled() {
		seed = rand.Uint64()
	}
	r := newAccessRun(t, seed)
	for range rounds {
		for range 8 {
			r.change()
		}
		report := r.review()
		for _, role := range r.roles {
			r.compareLogin(report, role, pick(r.Rand, serviceMethod, serviceMethod, pick(r.Rand, accessMethods...)))
		}
		for _, role := range r.roles[:5] {
			r.compareLogin(report, role, people.Method)
		}
		r.compareTokens(report)
		if t.Failed() {
			t.Fatalf("seed %d, after\n%s", seed, strings.Join(r.history, "\n"))
		}
	}
	t.Log("REPORT: the review's access beside real logins:", r.counts)
	if r.counts["logins"] == 0 || r.counts["denied logins"] == 0 || r.counts["cases"] == 0 || r.counts["names"] == 0 {
		t.Errorf("compared %v, want logins, denied logins, cases and names", r.counts)
	}
}

func newAccessRun(t *testing.T, seed uint64) *accessRun {
	random := rand.New(rand.NewPCG(seed, 0))
	var roles []awslocal.Role
	for i, name := range strings.Fields("Viewers Operators Admins Shop Dev controller web shared cart pay edge job") {
		roles = append(roles, awslocal.Role{
			Name: name, Path: pick(random, "/", "/consul-ecs/"), ID: fmt.Sprintf("AROA%017d", i),
			Tags: map[string]string{
				taskrole.TagServiceName: pick(random, "cart", "pay"), taskrole.TagCluster: pick(random, "prod", "prod", "", "", "dev"),
				taskrole.TagNamespace:   pick(random, "", "", "", "shop", "shop-eu", "missing"),
				taskrole.TagGatewayKind: pick(random, "", "mesh-gateway"),
			},
			Permissions: []awslocal.Permission{{Action: []string{"iam:GetRole"}, Resource: []string{"*"}}},
			Trust:       awslocal.Trust{Service: []string{"ecs-tasks.amazonaws.com"}},
		})
	}
	r := startAccessRun(t, random, roles)
	r.put("partition", object{"Name": "east"})
	for _, namespace := range accessNamespaces {
		r.put("namespace/"+namespace, object{})
		for _, name := range accessObjects {
			r.put("acl/policy", object{"Name": name, "Namespace": namespace, "Rules": r.rules(namespace)})
			r.put("acl/role", object{"Name": name, "Namespace": namespace, "Policies": named(name)})
		}
	}
	r.file["roles"] = roleList{demoRoles + "web": {"web"}, demoRoles + "shared": {"api.shop", "mesh-gateway:db.shop"}}
	r.file["client_agent_roles"] = []string{demoRoles + "web", demoRoles + "shared"}
	r.file["call_as"] = roleList{demoRoles + "Dev": {"api", "shop/ab"}, demoRoles + "Operators": {"web"}, demoRoles + "Admins": {"shop/api"}}
	r.setup(r.file, "-yes")
	return r
}

func startAccessRun(t *testing.T, random *rand.Rand, roles []awslocal.Role) *accessRun {
	r := &accessRun{Rand: random, roles: roles, file: reviewedFile(), counts: map[string]int{}}
	r.site = newSite(t, awslocal.Fixture{Accounts: []awslocal.Account{{ID: awslocal.DemoAccount, Roles: roles}}})
	var err error
	r.http, err = api.NewHttpClient(&http.Transport{}, api.TLSConfig{CAFile: os.Getenv("CONSUL_CACERT")})
	r.must(err)
	t.Cleanup(r.http.CloseIdleConnections)
	return r
}

// rules returns a policy that is valid in a namespace.
func (r *accessRun) rules(namespace string) string {
	level := func() string { return pick(r.Rand, "read", "write", "write", "deny") }
	label := func() string { return pick(r.Rand, `_prefix ""`, `_prefix "a"`, ` "api"`, ` "Web"`) }
	inner := func() string {
		caller := pick(r.Rand, "", fmt.Sprintf("caller%s { policy = %q }\n", label(), level()))
		return caller + fmt.Sprintf("service%s { policy = %q %s }\nkey%s { policy = %q }\n%s = %q\n", label(), level(),
			pick(r.Rand, "", `intentions = "write"`), label(), pick(r.Rand, level(), "list"), pick(r.Rand, "acl", "routing"), level())
	}
	if namespace != "default" {
		return inner()
	}
	block := pick(r.Rand, "%s", `namespace "shop" { %s }`, `namespace_prefix "shop" { %s }`, `partition "east" { %s }`,
		`partition_prefix "" { namespace_prefix "" { %s } }`)
	return fmt.Sprintf(block+"\nnode%s { policy = %q }\n%s = %q\n", inner(), label(), level(), pick(r.Rand, "operator", "mesh"), level())
}

func (r *accessRun) selector() string {
	return pick(r.Rand, "", `entity_name == "web"`, `entity_name matches "^(cart|Viewers)$"`, `entity_name != "pay"`,
		`account_id == "1"`, `session_name == "alice"`)
}

func (r *accessRun) change() {
	namespace, name := pick(r.Rand, "default", pick(r.Rand, accessNamespaces...)), pick(r.Rand, accessObjects...)
	in := &api.QueryOptions{Namespace: namespace}
	put := func(path string, body object) {
		r.history = append(r.history, fmt.Sprint(path, " ", body))
		r.put(path, body)
	}
	switch r.IntN(11) {
	case 0, 1:
		p, _, err := r.client.ACL().PolicyReadByName(name, in)
		r.must(err)
		put("acl/policy/"+p.ID, object{
			"Name": name, "Namespace": namespace, "Rules": r.rules(namespace), "Datacenters": pick(r.Rand, nil, nil, []string{"other"}),
		})
	case 2, 3:
		if namespace == "default" {
			name = pick(r.Rand, name, people.Viewer, people.Operator, "consul-ecs-mesh-gateway-role")
		}
		role, _, err := r.client.ACL().RoleReadByName(name, in)
		r.must(err)
		put("acl/role/"+role.ID, object{
			"Name": name, "Namespace": namespace, "ServiceIdentities": pick(r.Rand, nil, []object{{"ServiceName": "db"}}),
			"Policies": append(named(pick(r.Rand, accessObjects...)), pick(r.Rand, nil, nil, named("global-management"))...),
		})
	case 4, 5, 6:
		bind := pick(r.Rand, []string{"service", "api"}, []string{"node", "n1"}, []string{"role", name}, []string{"policy", name},
			[]string{"role", "x-${entity_name}"}, []string{"policy", "X-${entity_name}"}, []string{"role", people.Operator},
			[]string{"templated-policy", "builtin/dns"}, []string{"templated-policy", "builtin/service"})
		rule := object{
			"AuthMethod": pick(r.Rand, serviceMethod, pick(r.Rand, accessMethods...)), "BindType": bind[0], "BindName": bind[1],
			"Selector": r.selector(),
		}
		if bind[1] == "builtin/service" {
			rule["BindVars"] = object{"name": "t-${entity_name}"}
		}
		put("acl/binding-rule", rule)
	case 7:
		rules, _, err := r.client.ACL().BindingRuleList("", nil)
		r.must(err)
		slices.SortFunc(rules, func(a, b *api.ACLBindingRule) int { return int(a.CreateIndex) - int(b.CreateIndex) })
		rule := pick(r.Rand, rules...)
		r.history = append(r.history, fmt.Sprint("delete ", *rule))
		_, err = r.client.ACL().BindingRuleDelete(rule.ID, nil)
		r.must(err)
	case 8:
		put("namespace/"+namespace, object{"ACLs": object{pick(r.Rand, "PolicyDefaults", "RoleDefaults"): pick(r.Rand, nil, named(name))}})
	case 9:
		rules := append(aclsetup.NamespaceRules(), &api.ACLAuthMethodNamespaceRule{Selector: r.selector(), BindNamespace: namespace})
		r.Shuffle(len(rules), func(i, j int) { rules[i], rules[j] = rules[j], rules[i] })
		r.history = append(r.history, fmt.Sprint("namespace rules ", *rules[0], *rules[1]))
		r.editMethod(serviceMethod, func(m, _ object) { m["NamespaceRules"] = rules })
	default:
		token, _, err := r.client.ACL().TokenCreate(&api.ACLToken{Namespace: namespace, Roles: []*api.ACLLink{{Name: name}}}, nil)
		r.must(err)
		r.static = append(r.static, token)
	}
}

// isWho reports whether a principal of the review stands for a role.
func (r *accessRun) isWho(who string, role awslocal.Role) bool {
	pattern, tagged := strings.CutSuffix(who, " tagged lictor.cluster=prod")
	prefix, isPattern := strings.CutSuffix(pattern, "*")
	if !isPattern {
		return path.Base(who) == role.Name
	}
	cluster, listed := role.Tags[taskrole.TagCluster], r.file["roles"].(roleList)[demoRoles+role.Name] != nil
	return !listed && strings.HasPrefix(demoRoles+role.Path[1:], prefix) && (cluster == "prod" || cluster == "" && !tagged)
}

// reading is what the review says about one token.
type reading struct {
	access.Entry // with the cases that apply
	values       *strings.Replacer
	callers      []review.Caller
}

// read returns the access of a role by the review, nil if it gets no token.
func (r *accessRun) read(report review.Report, role awslocal.Role, method, session string) *reading {
	pairs := []string{"<entity_name>", strings.ToLower(role.Name), "<session_name>", session}
	for key, value := range role.Tags {
		pairs = append(pairs, "<entity_tags."+key+">", value)
	}
	values := strings.NewReplacer(pairs...)
	id := authmethod.Identity{Attributes: object{"entity_name": role.Name, "session_name": session, "entity_tags": role.Tags}}
	fails := func(c access.Condition) bool {
		selector, err := authmethod.ParseSelector(c.Selector, id)
		r.must(err)
		return selector.Match(id) == c.Not || !strings.EqualFold(values.Replace(c.Template), c.Value)
	}
	for _, e := range report.Access {
		admitted := e.Method == method && slices.ContainsFunc(e.Who, func(who string) bool { return r.isWho(who, role) })
		if !admitted || slices.ContainsFunc(e.If, fails) {
			continue
		}
		e.Cases = slices.DeleteFunc(slices.Clone(e.Cases), func(c access.Case) bool { return slices.ContainsFunc(c.If, fails) })
		if len(e.Links)+len(e.Cases) > 0 && !slices.ContainsFunc(e.Cases, func(c access.Case) bool { return c.Denied }) {
			return &reading{e, values, report.Callers}
		}
	}
	return nil
}

// prepareLogin starts a task with a role, and signs its login for a server ID.
func (r *accessRun) prepareLogin(role, method, serverID string) (awslocal.Task, *api.ACLLoginParams) {
	task, err := r.aws.StartTask(awslocal.TaskSpec{Role: role})
	r.must(err)
	r.t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", task.CredentialsURI)
	suffix := map[string]string{people.Method: people.HeaderSuffix, accessMethods[3]: aclsetup.ControllerServerID("")}[method]
	in := awsiam.BearerInput{IncludeEntity: suffix == "", ServerIDHeaderValue: serverID + suffix}
	bearer, _, err := awsiam.NewLoginToken(r.t.Context(), in, authmethod.RequiredAudience{})
	r.must(err)
	return task, &api.ACLLoginParams{AuthMethod: method, BearerToken: bearer.Reveal()}
}

func (r *accessRun) compareLogin(report review.Report, role awslocal.Role, method string) {
	task, login := r.prepareLogin(role.Name, method, reviewedID)
	token, _, err := r.client.ACL().Login(login, nil)
	want := r.read(report, role, method, task.ID)
	switch {
	case (want == nil) != (err != nil):
		r.t.Errorf("SAFETY: the login of %+v with %s returns %v, but the review has %+v", role, method, err, want)
	case err != nil:
		r.counts["denied logins"]++
	default:
		r.counts["logins"]++
		r.counts["cases"] += len(want.Cases)
		r.compare(token, want)
	}
}

func (r *accessRun) compareTokens(report review.Report) {
	anonymous := &api.ACLToken{AccessorID: "requests without a token", Namespace: "default"}
	for _, token := range []*api.ACLToken{anonymous, pick(r.Rand, append(r.static, anonymous)...)} {
		i := slices.IndexFunc(report.Access, func(e access.Entry) bool { return strings.Contains(fmt.Sprint(e.Who), token.AccessorID) })
		if i < 0 {
			r.t.Fatalf("SAFETY: the review lacks the token %s", token.AccessorID)
		}
		r.compare(token, &reading{report.Access[i], strings.NewReplacer(), report.Callers})
	}
}

func linksOf(t *api.ACLToken) (links []string) {
	for kind, list := range map[string][]*api.ACLLink{"role ": t.Roles, "policy ": t.Policies} {
		for _, l := range list {
			links = append(links, kind+l.Name)
		}
	}
	for _, i := range t.ServiceIdentities {
		links = append(links, "service "+i.ServiceName)
	}
	for _, i := range t.NodeIdentities {
		links = append(links, "node "+i.NodeName)
	}
	for _, p := range t.TemplatedPolicies {
		links = append(links, "templated-policy "+p.TemplateName)
		if p.TemplateVariables != nil {
			links[len(links)-1] += " " + p.TemplateVariables.Name
		}
	}
	return links
}

// compare checks the links of a token, and what the server allows it. The sum of several cases is only an upper bound, since a
// rule of one can override a rule of another.
func (r *accessRun) compare(token *api.ACLToken, want *reading) {
	links, lists := slices.Clone(want.Links), [][]access.Permission{}
	for _, c := range want.Cases {
		links = append(links, c.Links...)
		lists = append(lists, slices.Concat(want.Permissions, c.Permissions))
	}
	if len(lists) == 0 {
		lists = append(lists, want.Permissions)
	}
	for i := range links {
		links[i] = want.values.Replace(links[i])
	}
	if got, printed := grants(token.Namespace, linksOf(token)...), grants(want.Namespace, links...); got != printed {
		r.t.Errorf("SAFETY: %q obtains %q, but the review has %q", want.Who, got, printed)
	}

	scopes := []tenancy.Scope{
		{Partition: "default", Namespace: token.Namespace},
		pick(r.Rand, tenancy.Scope{Partition: "east", Namespace: "default"},
			tenancy.Scope{Partition: "default", Namespace: pick(r.Rand, accessNamespaces...)}),
	}
	for _, scope := range scopes {
		for _, got := range r.authorize(token, scope) {
			printed := slices.ContainsFunc(lists, func(list []access.Permission) bool { return want.allows(list, scope, got.AuthorizeRequest) })
			r.counts["decisions"]++
			if got.Allow && got.Resource == "caller" && got.Access == "write" {
				r.counts["names"]++
				if name := (configentry.Service{Name: got.Segment, Scope: scope}); !want.listsCaller(name.String()) {
					r.t.Errorf("SAFETY: %q may call as %s, but the review has %+v", want.Who, name, want.callers)
				}
			}
			if printed && !got.Allow && len(lists) > 1 {
				r.counts["overridden by another case"]++
			} else if printed != got.Allow {
				r.t.Errorf("SAFETY: the server decides %+v in %s, but the review has %+v", got, scope, lists)
				return
			}
		}
	}
}

// listsCaller reports whether the review's list of callers has the entry's principals under a name.
func (w *reading) listsCaller(name string) bool {
	return slices.ContainsFunc(w.callers, func(c review.Caller) bool {
		prefix, wildcard := strings.CutSuffix(c.Name, "*")
		hasWho := slices.ContainsFunc(c.Who, func(who string) bool { return strings.HasPrefix(who, w.Who[0]) })
		return hasWho && (c.Name == name || wildcard && strings.HasPrefix(name, prefix))
	})
}

func (w *reading) allows(list []access.Permission, scope tenancy.Scope, req aclapi.AuthorizeRequest) (allowed bool) {
	matches := func(pattern, name string) bool {
		prefix, wildcard := strings.CutSuffix(pattern, "*")
		return name == pattern || wildcard && strings.HasPrefix(name, prefix)
	}
	levels := []string{"deny", "read", "list", "write"}
	for _, p := range list {
		if p.Resource != req.Resource || !matches(p.Partition, scope.Partition) || !matches(p.Namespace, scope.Namespace) {
			continue
		}
		if name := w.values.Replace(p.Name); req.Segment == name || p.Prefix && strings.HasPrefix(req.Segment, name) {
			allowed = slices.Index(levels, p.Access) >= slices.Index(levels, req.Access)
		}
	}
	return allowed
}

// authorize returns the server's decisions for a token.
func (r *accessRun) authorize(token *api.ACLToken, scope tenancy.Scope) (decisions []aclapi.AuthorizeResponse) {
	services := strings.Fields("api api-sidecar-proxy ab web db cart pay t-cart other")
	segments := map[string][]string{
		"service": services, "intention": services, "node": {"n1", "api", "ab", "web"}, "key": {"api", "ab", "Web", "web"},
		"controller": {ecsARN}, "caller": {"api", "ab", "web"},
	}
	requests := []aclapi.AuthorizeRequest{{Resource: "key", Access: "list", Segment: "ab"}}
	for _, word := range slices.DeleteFunc(acl.ResourceWords(), func(word string) bool { return word == "secrets" }) {
		for _, segment := range append([]string{""}, segments[word]...) {
			for _, level := range []string{"read", "write"} {
				requests = append(requests, aclapi.AuthorizeRequest{Resource: word, Access: level, Segment: segment})
			}
		}
	}
	body, err := json.Marshal(requests)
	r.must(err)
	url := os.Getenv("CONSUL_HTTP_ADDR") + "/v1/internal/acl/authorize?partition=" + scope.Partition + "&ns=" + scope.Namespace
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodPost, url, bytes.NewReader(body))
	r.must(err)
	req.Header.Set("X-Consul-Token", token.SecretID)
	res, err := r.http.Do(req)
	r.must(err)
	defer res.Body.Close()
	r.must(json.NewDecoder(res.Body).Decode(&decisions))
	return decisions
}
