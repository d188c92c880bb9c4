package setup

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	services   = aclsetup.DefaultServiceMethod
	usedBefore = "was used before"
	otherID    = "must equal the auth method's ServerIDHeaderValue"
)

func demoFile(settings object) object {
	settings["accounts"] = []string{awslocal.DemoAccount}
	return settings
}

func (s *site) serverID() string {
	var wanted authmethod.RequiredAudience
	_, err := s.client.Raw().Query("/v1/acl/login-audience/"+services, &wanted, nil)
	s.must(err)
	return wanted.ServerID
}

func (s *site) sign(serverID string) string {
	bearer, err := awsiam.NewBearerToken(s.t.Context(), awsiam.BearerInput{IncludeEntity: true, ServerIDHeaderValue: serverID})
	s.must(err)
	return bearer.Reveal()
}

// send logs in, and expects an error with the text denial unless that is empty.
func (s *site) send(method, bearer, denial string) *api.ACLToken {
	s.t.Helper()
	token, _, err := s.client.ACL().Login(&api.ACLLoginParams{AuthMethod: method, BearerToken: bearer}, nil)
	if (err == nil) != (denial == "") || !strings.Contains(fmt.Sprint(err), denial) {
		s.t.Fatalf("login at %s = %v, want the error %q", method, err, denial)
	}
	return token
}

// startTask logs in as a task with a current image, or without a server ID as one with an older image.
func (s *site) startTask(role, id, serverID string) (stop func()) {
	s.t.Helper()
	s.become(role)
	token, _, err := s.client.ACL().Login(&api.ACLLoginParams{
		AuthMethod: services, BearerToken: s.sign(serverID), Meta: map[string]string{aclsetup.MetaTask: id, aclsetup.MetaServerID: serverID},
	}, nil)
	s.must(err)
	return func() {
		_, err := s.client.ACL().Logout(&api.WriteOptions{Token: token.SecretID})
		s.must(err)
	}
}

func (s *site) wantWeaknesses(method string, want ...aclsetup.WeaknessKind) {
	s.t.Helper()
	m, _, err := s.client.ACL().AuthMethodRead(method, nil)
	s.must(err)
	var got []aclsetup.WeaknessKind
	for _, w := range aclsetup.Weaknesses(m) {
		got = append(got, w.Kind)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Errorf("Weaknesses(%s) = %v, want %v", method, got, want)
	}
}

// withHeaders returns bearer in other JSON, after a replacement in the text of its headers.
func (s *site) withHeaders(bearer, from, to string) string {
	var fields map[string]string
	s.must(json.Unmarshal([]byte(bearer), &fields))
	headers, err := base64.StdEncoding.DecodeString(fields["iam_request_headers"])
	if s.must(err); !strings.Contains(string(headers), from) {
		s.t.Fatalf("the headers lack %q", from)
	}
	fields["iam_request_headers"] = base64.StdEncoding.EncodeToString([]byte(strings.Replace(string(headers), from, to, 1)))
	text, err := json.MarshalIndent(fields, "", " ")
	s.must(err)
	return string(text)
}

func TestStrict_CapturedLogin(t *testing.T) {
	s := newSite(t, awslocal.Demo())
	s.setup(demoFile(object{"names": object{"service_method": "lax", "client_method": "lax-clients"}}), "-yes")
	file := demoFile(object{"strict": true, "published_consul_ecs": []string{demoRoles + "WEB", "arn:aws:iam::999999999999:role/api"}})
	s.setup(file, "-yes")
	s.setup(file, "-plan")
	id := s.serverID()

	s.become("web")
	published := s.sign("")
	for range 2 {
		if token := s.send(services, published, ""); token.ExpirationTime != nil {
			t.Errorf("the token of a weaker role expires at %v, want never", token.ExpirationTime)
		}
	}
	s.send(services, s.sign("staging"), otherID)

	s.become("api")
	s.send(services, s.sign(""), "published_consul_ecs")
	for range 3 { // within one second
		s.send(services, s.sign(id), "")
	}
	captured := s.sign(id)
	token := s.send(services, captured, "")
	if token.ExpirationTime == nil {
		t.Error("the token never expires")
	}
	s.send(services, captured, "published_consul_ecs")
	_, err := s.client.ACL().Logout(&api.WriteOptions{Token: token.SecretID})
	s.must(err)
	snapshot, _, err := s.client.Snapshot().Save(nil)
	s.must(err)
	s.must(s.client.Snapshot().Restore(nil, snapshot))
	for from, to := range map[string]string{
		"{": `{"X-Unsigned":["1"],`, `"Authorization"`: `"AUTHORIZATION"`, ", Signature=": ",  Signature=", "AWS4": `\u0041WS4`,
	} {
		for _, method := range []string{services, aclsetup.DefaultClientMethod, "lax"} {
			s.send(method, s.withHeaders(captured, from, to), usedBefore)
		}
	}

	second := localserver.Start(t)
	t.Setenv("CONSUL_HTTP_ADDR", second.URL())
	t.Setenv("CONSUL_CACERT", second.Files.CA)
	s.client, err = new(lictor.Conn).Open(&command.Env{})
	s.must(err)
	s.setup(file, "-yes")
	s.send(services, captured, otherID)
	s.send(services, s.withHeaders(captured, `"X-Consul-Iam-Serverid"`, `"X-Removed"`), "missing header")
	s.send(services, s.sign(s.serverID()), "")
}

func TestStrict_ExistingCluster(t *testing.T) {
	s := newPlaneSite(t, awslocal.Demo())
	s.setup(demoFile(object{"strict": false}), "-yes")
	s.setup(demoFile(object{}), "-plan")
	s.control(taskrole.Trust{Cluster: "prod"})
	s.wantWeaknesses(services, aclsetup.Unbound, aclsetup.Replayable, aclsetup.NoExpiry)
	id := s.serverID()
	s.startTask("api", "current", id)
	s.startTask("api", "pinned", "other")
	s.startTask("api", "old", "")
	s.startTask("web", "published", "")
	wantListed := func(file object, tasks ...string) {
		t.Helper()
		out := s.setup(demoFile(file), "-yes")
		for _, task := range tasks {
			if !strings.HasPrefix(out, "!") || !strings.Contains(out, ", task "+task) || strings.Count(out, ", task ") != len(tasks) {
				t.Fatalf("the plan should begin with the tasks %v:\n%s", tasks, out)
			}
		}
	}
	wantListed(object{"strict": true, "published_consul_ecs": []string{demoRoles + "web"}}, "old", "pinned")
	s.startTask("api", "current", id)
	s.wantWeaknesses(services, aclsetup.WeakerRoles)
	wantListed(object{"published_consul_ecs": []string{}}, "published")
	s.wantWeaknesses(services)
	s.setup(demoFile(object{"strict": false}), "-yes")
	s.setup(demoFile(object{"strict": false}), "-plan")
	s.wantWeaknesses(services, aclsetup.Unbound, aclsetup.Replayable, aclsetup.NoExpiry)
}

func TestStrict_ControlPlane(t *testing.T) {
	s := newPlaneSite(t, awslocal.Demo())
	s.control(taskrole.Trust{Cluster: "prod"})
	s.wantWeaknesses(services)
	nodes, _, err := s.client.Catalog().Nodes(&api.QueryOptions{Token: "anonymous"})
	if s.must(err); len(nodes) > 0 {
		t.Errorf("the anonymous token reads %d nodes, want none", len(nodes))
	}
	plane := aclsetup.Logins{Owner: "control-plane", PublishedConsulECS: []string{demoRoles + "web"}}
	round := func(wantChanges, wantBlocking int) {
		t.Helper()
		plan, blocking, err := plane.Plan(t.Context(), s.client, api.ACLAuthMethod{Name: services})
		if s.must(err); len(plan) != wantChanges || len(blocking) != wantBlocking {
			t.Fatalf("Plan() = %v, %q, want %d changes and %d tasks", plan, blocking, wantChanges, wantBlocking)
		}
		s.must(aclsetup.Apply(t.Context(), plan, nil))
	}
	round(1, 0)
	s.setup(object{"strict": false}, "-yes")
	s.wantWeaknesses(services, aclsetup.Unbound, aclsetup.Replayable, aclsetup.NoExpiry, aclsetup.WeakerRoles)
	if out := s.setup(object{"strict": true}, "-yes"); strings.Count(out, "\n") != 5 {
		t.Errorf("a file with only strict should change three settings of one auth method:\n%s", out)
	}
	s.setup(demoFile(object{}), "-yes")
	round(0, 0)
	s.wantWeaknesses(services, aclsetup.WeakerRoles)
	s.wantWeaknesses(aclsetup.DefaultClientMethod)

	former := s.serverID()
	plane.ServerID, plane.PublishedConsulECS = "copy.lictor", nil
	round(1, 0)
	s.wantWeaknesses(services, aclsetup.Unbound)
	stop := s.startTask("api", "before", former)
	s.startTask("api", "after", s.serverID())
	plane.Strict = new(true)
	round(0, 1)
	stop()
	round(1, 0)
	round(0, 0)
	s.wantWeaknesses(services)
	s.send(services, s.sign(former), otherID)
	plane.Strict = new(false)
	round(1, 0)
	s.wantWeaknesses(services, aclsetup.Replayable, aclsetup.NoExpiry)
}

func TestStrict_File(t *testing.T) {
	const accounts = `accounts = ["123456789012"] `
	for text, want := range map[string]string{
		`strict = true single_use = false`:                "single_use: cannot",
		`strict = true server_id = "a b"`:                 "server_id: ",
		`published_consul_ecs = ["web"]`:                  "published_consul_ecs: ",
		`published_consul_ecs = ["` + demoRoles + `*/a"]`: "published_consul_ecs: ",
		`strict = true`:                                   "server_id: required",
		``:                                                "strict: required",
	} {
		f, err := parseSetup([]byte(accounts + text))
		if err == nil {
			err = writeTerraform(nil, os.DevNull, f)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: error = %v, want %q", text, err, want)
		}
	}
	f, err := parseSetup([]byte(accounts + `strict = true server_id = "a" published_consul_ecs = ["` + demoRoles + `web"]`))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`ServerIDHeaderValue = "a", SingleUseTokens = true, WeakerRoles = { "lictor setup" = ["arn`, `"4h0m0s"`} {
		if got := f.terraform(); strings.Count(got, want) != 2 {
			t.Errorf("terraform() = %s\nwant %s in both auth methods", got, want)
		}
	}
}

func TestSetup_PartialFileKeepsTheRest(t *testing.T) {
	tier.In(t, "ci:long")
	s, roles, published := newSite(t, awslocal.Demo()), roleList{demoRoles + "x": {"x"}}, []string{demoRoles + "web"}
	file := controllersFile("", aclsetup.Controller{Role: demoRoles + "controller", ClusterARN: ecsARN, Partition: "default"})
	maps.Copy(file, object{
		"roles": roles, "published_consul_ecs": published, "token_ttl": "1h", "single_use": true, "client_policy": anyNode,
		"cluster": "prod", "role_path": "/a/", "namespaces": true, "admins": published,
	})
	for _, strict := range []bool{false, true} {
		file["strict"] = strict
		s.setup(file, "-yes")
		for _, name := range []string{"roles", "strict", "published_consul_ecs", "admins"} {
			s.setup(object{name: file[name]}, "-plan")
		}
	}
	for _, list := range []string{"roles", "published_consul_ecs", "admins", "controllers"} {
		delete(file, list)
		s.setup(file, "-plan")
	}
}
