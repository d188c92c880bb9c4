package ui_test

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// permissionStep is a page or a form. In its address, words in upper case stand for the IDs of permissionSite.
type permissionStep struct {
	page   string
	form   string // the fields that the user changes; "" is a GET
	shows  string // a text of the page that needs the permission
	writes string // the one rule with write access that the step may gain
}

const (
	callPage       = "call?source=SCOPE/web&destination=SCOPE/api"
	aclWrite       = `acl = "write"`
	intentionWrite = `intentions = "write"`
)

var permissionSteps = []permissionStep{
	{page: "", shows: "Leader"}, {page: "map", shows: "api"}, {page: "services", shows: ">api<"}, {page: "services?all=yes", shows: "api</a>"},
	{page: "service?name=api", shows: "127.0.0.7"}, {page: "instance?service=api&node=n&id=api", shows: "127.0.0.7"},
	{page: "nodes", shows: "127.0.0.7"}, {page: "node?name=n", shows: "127.0.0.7"},
	{page: "peerings", shows: "dc2"}, {page: "peering?name=dc2", shows: "dc2"},
	{page: "enforce", shows: ">api<"}, {page: "review?name=api"}, {page: callPage}, {page: "silence?name=api"},
	{page: "intentions", shows: "api"}, {page: "intention?id=SCOPE/web>SCOPE/api"},
	{page: "keys"}, {page: "key?name=color", shows: "blue"},
	{page: "tokens"}, {page: "token?id=TOKEN"}, {page: "policies"}, {page: "policy?id=POLICY"}, {page: "roles"}, {page: "role?id=ROLE"},
	{page: "auth-methods"}, {page: "auth-method?id=m"}, {page: "binding-rules"}, {page: "binding-rule?id=RULE"}, {page: "refused?id=LOGIN"},
	{page: "namespaces"}, {page: "namespace?id=spare"}, {page: "partitions", shows: "spare"}, {page: "partition?id=spare"},
	{page: "revocations"}, {page: "places"}, {page: "finding?code=app-errors"},
	{page: "revoke?service=api", writes: `revocation = "write"`}, // only a confirmation, whose preview the API guards as it does the write

	{page: "enforce", form: "do=audit", writes: intentionWrite},
	{page: "review?name=api", form: "do=audit", writes: intentionWrite},
	{page: callPage, form: "do=deny", writes: intentionWrite},
	{page: "intention", form: "source=db&destination=api&action=allow", writes: intentionWrite},
	{page: "intention?id=SCOPE/web>SCOPE/api", form: "action=deny", writes: intentionWrite},
	{page: "intention?id=SCOPE/web>SCOPE/api", form: "do=delete", writes: intentionWrite},
	{page: "silence?name=api", form: "reason=test&duration=1h", writes: `routing = "write"`},
	{page: "revoke?service=api", form: "do=revoke", writes: `revocation = "write"`},
	{page: "key", form: "name=size&value=1", writes: `key "size" { policy = "write"`},
	{page: "key?name=color", form: "value=red", writes: `key "color" { policy = "write"`},
	{page: "key?name=color", form: "do=delete", writes: `key "color" { policy = "write"`},
	{page: "token", form: "description=new", writes: aclWrite},
	{page: "token?id=TOKEN", form: "description=changed", writes: aclWrite},
	{page: "token?id=TOKEN", form: "do=secret", writes: aclWrite},
	{page: "token?id=TOKEN", form: "do=delete", writes: aclWrite},
	{page: "policy", form: "name=new", writes: aclWrite},
	{page: "policy?id=POLICY", form: "name=changed", writes: aclWrite},
	{page: "policy?id=POLICY", form: "do=delete", writes: aclWrite},
	{page: "role", form: "name=new", writes: aclWrite},
	{page: "role?id=ROLE", form: "name=changed", writes: aclWrite},
	{page: "role?id=ROLE", form: "do=delete", writes: aclWrite},
	{page: "auth-method", form: `name=new&type=aws-iam&config={"Password":"x"}`, writes: aclWrite},
	{page: "auth-method?id=m", form: `config={"Password":"y"}`, writes: aclWrite},
	{page: "auth-method?id=m", form: "do=delete", writes: aclWrite},
	{page: "binding-rule", form: "method=m&type=service&bind=new", writes: aclWrite},
	{page: "binding-rule?id=RULE", form: "type=service&bind=changed", writes: aclWrite},
	{page: "binding-rule?id=RULE", form: "do=delete", writes: aclWrite},
	{page: "refused?id=LOGIN", form: "selector=entity_name==web&type=service&name=web", writes: aclWrite},
	{page: "namespace", form: "name=new", writes: `namespace "new" { policy = "write"`},
	{page: "namespace?id=spare", form: "description=changed", writes: `namespace "spare" { policy = "write"`},
	{page: "namespace?id=spare", form: "do=delete", writes: `namespace "spare" { policy = "write"`},
	{page: "partition", form: "name=new", writes: `operator = "write"`},
	{page: "partition?id=spare", form: "description=changed", writes: `operator = "write"`},
	{page: "partition?id=spare", form: "do=delete", writes: `operator = "write"`},
}

var adviceScope = tenancy.Scope{Partition: "pay", Namespace: "team"}

func TestPermissionAdvice_TokenOfDefaultNamespace(t *testing.T) {
	testPermissionAdvice(t, adviceScope, tenancy.Default)
}

func TestPermissionAdvice_TokenOfEachScope(t *testing.T) {
	tier.In(t, "ci:long")
	testPermissionAdvice(t, tenancy.Default, tenancy.Default)
	testPermissionAdvice(t, adviceScope, adviceScope.PartitionRoot())
	testPermissionAdvice(t, adviceScope, adviceScope)
}

// testPermissionAdvice has the API as its oracle: a token that starts with nothing, and gets only what the pages of a scope advise,
// has to complete each step.
func testPermissionAdvice(t *testing.T, scope, token tenancy.Scope) {
	for _, step := range permissionSteps {
		t.Run(fmt.Sprintf("token of %v/%s %s", token, step.page, step.form), func(t *testing.T) {
			t.Parallel()
			s, ids := permissionSite(t, scope)
			address, _ := url.Parse("/ui/" + ids.Replace(step.page))
			address.RawQuery += "&partition=" + scope.Partition + "&ns=" + scope.Namespace

			page, gained := s.followAdvice(address.String(), step.form, token)
			_, content, _ := strings.Cut(page.Body.String(), "<main")
			if page.Code >= 400 || !strings.Contains(content, step.shows) || strings.Contains(content, "Your token lacks") {
				t.Errorf("with the advised rules %q: status %d, want success and %q: %s", gained, page.Code, step.shows, content)
			}
			if step.writes != "" {
				gained = strings.ReplaceAll(gained, step.writes, "")
			}
			if strings.Contains(gained, `"write"`) {
				t.Errorf("the advice grants %q, want no write access beyond %q", gained, step.writes)
			}
		})
	}
}

// permissionSite returns a site with an object of each kind in a scope, and their IDs.
func permissionSite(t *testing.T, scope tenancy.Scope) (*site, *strings.Replacer) {
	s := newSite(t)
	s.MeshRoot()
	s.Must("PUT", "/v1/partition", `{"Name":"spare"}`, nil)
	if !scope.IsDefault() {
		s.Must("PUT", "/v1/partition", `{"Name":"`+scope.Partition+`"}`, nil)
		s.Must("PUT", "/v1/namespace?partition="+scope.Partition, `{"Name":"`+scope.Namespace+`"}`, nil)
	}
	s.Must("PUT", "/v1/namespace?partition="+scope.Partition, `{"Name":"spare"}`, nil)
	in := "?partition=" + scope.Partition + "&ns=" + scope.Namespace
	s.Must("PUT", "/v1/catalog/register"+in, `{"Node":"n","Address":"127.0.0.7","Service":{"Service":"api","Connect":{"Native":true}}}`, nil)
	s.Must("PUT", "/v1/connect/intentions/exact"+in+"&source=web&destination=api", `{"Action":"allow"}`, nil)
	s.Must("PUT", "/v1/kv/color"+in, "blue", nil)
	end := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: scope} }
	s.API.Traffic.Calls.History.Add(callstats.Counts{Source: end("web"), Destination: end("api"), Allowed: 1, Last: time.Now()})
	peer := peering.Peering{ID: "1", Name: "dc2", State: peering.Failing, Scope: scope.PartitionRoot()}
	if _, err := s.Raft.Propose(context.Background(), fsm.PeeringSet{Peering: peer}); err != nil {
		t.Fatal(err)
	}

	var token, policy, role, rule struct{ ID, AccessorID string }
	s.Must("PUT", "/v1/acl/token"+in, `{}`, &token)
	s.Must("PUT", "/v1/acl/policy"+in, `{"Name":"p"}`, &policy)
	s.Must("PUT", "/v1/acl/role"+in, `{"Name":"r"}`, &role)
	s.Must("PUT", "/v1/acl/auth-method"+in, `{"Name":"m","Type":"aws-iam","Config":{"Password":"x"}}`, nil)
	s.Must("PUT", "/v1/acl/binding-rule"+in, `{"AuthMethod":"m","Selector":"entity_name==db","BindType":"service","BindName":"db"}`, &rule)
	login := s.Call("POST", "/v1/acl/login"+in, `{"AuthMethod":"m","BearerToken":"web:x"}`).Header().Get("X-Lictor-Login-Id")
	return s, strings.NewReplacer(
		"SCOPE", scope.Partition+"/"+scope.Namespace, "TOKEN", token.AccessorID, "POLICY", policy.ID, "ROLE", role.ID, "RULE", rule.ID,
		"LOGIN", login,
	)
}

var confirmation = regexp.MustCompile(`name="confirmed" value="([^"]*)"`)

var advisedPolicy = regexp.MustCompile(`(?s)id="rule-namespace">(.*?)<.*?id="rule-partition">(.*?)<.*?<pre id="rule">(.*?)</pre>`)

// followAdvice repeats a step until it advises no rules, and returns its last page and all advised rules.
func (s *site) followAdvice(address, fields string, scope tenancy.Scope) (page *httptest.ResponseRecorder, gained string) {
	const maxRounds = 3
	s.logIn(routestest.Management)
	form := mainFields(s.get(address))
	typed, _ := url.ParseQuery(fields)
	maps.Copy(form, typed)
	form.Set("do", typed.Get("do")) // not that of another form

	var rules []string
	for range maxRounds + 1 {
		s.logInWith(scope, rules)
		if fields == "" {
			page = s.get(address)
		} else if page = s.post(address, form); confirmation.MatchString(page.Body.String()) {
			form.Set("confirmed", html.UnescapeString(confirmation.FindStringSubmatch(page.Body.String())[1]))
			page = s.post(address, form)
		}
		advice := advisedPolicy.FindStringSubmatch(page.Body.String())
		if advice == nil {
			return page, strings.Join(strings.Fields(gained), " ")
		}
		advised := tenancy.Scope{Namespace: advice[1], Partition: advice[2]}
		if otherToken := strings.Contains(page.Body.String(), "can give you another token"); otherToken != (advised != scope) {
			s.t.Fatalf("a token of %v is advised a policy of %v, and another token: %t", scope, advised, otherToken)
		} else if otherToken {
			scope, rules = advised, nil
		}
		rules = append(rules, html.UnescapeString(advice[3]))
		gained += html.UnescapeString(advice[3]) + "\n"
	}
	s.t.Fatalf("status %d, and still advice after these rules:\n%s", page.Code, gained)
	return nil, ""
}

// mainFields returns the hidden fields of all forms in the content of a page.
func mainFields(page *httptest.ResponseRecorder) url.Values {
	_, content, _ := strings.Cut(page.Body.String(), "<main")
	return hiddenFields(strings.ReplaceAll(content, "</form>", ""))
}

// logInWith logs in with a new token in a scope, which has a policy for each text of rules.
func (s *site) logInWith(scope tenancy.Scope, rules []string) {
	token := acl.Token{Scope: scope}
	for _, text := range rules {
		var link acl.Link
		body, _ := json.Marshal(acl.Policy{Name: uuid.New(), Rules: text, Scope: scope})
		s.Must("PUT", "/v1/acl/policy", string(body), &link)
		token.Policies = append(token.Policies, link)
	}
	body, _ := json.Marshal(map[string]any{"Partition": scope.Partition, "Namespace": scope.Namespace, "Policies": token.Policies})
	s.Must("PUT", "/v1/acl/token", string(body), &token)
	s.logIn(token.SecretID.Reveal())
}
