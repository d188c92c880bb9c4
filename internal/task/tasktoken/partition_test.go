package tasktoken

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/test/support/localserver"
)

// partitions has a real server and the local AWS, where the task has the role shop.
type partitions struct {
	*testing.T
	server *localserver.Server
	admin  *api.Client
	world  *tasktest.World
}

func newPartitions(t *testing.T) *partitions {
	p := &partitions{T: t, world: tasktest.New(t)}
	local, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	p.must(err)
	p.must(local.Start(t.Context(), ""))
	t.Cleanup(func() { _ = local.Close() })
	task, err := local.StartTask(awslocal.TaskSpec{Role: "shop"})
	p.must(err)
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": local.URL(), "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": task.CredentialsURI,
	} {
		t.Setenv(name, value)
	}

	p.server = localserver.Start(t)
	p.admin = p.server.Client(t)
	p.must(p.admin.Partitions().Create(t.Context(), &api.Partition{Name: "team"}, nil))
	p.must(p.admin.ACL().PolicyCreate(&api.ACLPolicy{Name: "team", Rules: `partition "team" { service_prefix "" { policy = "write" } }`}, nil))
	p.must(p.admin.ACL().RoleCreate(&api.ACLRole{Name: "team", Policies: []*api.ACLLink{{Name: "team"}}}, nil))
	return p
}

// must fails the test if the last of a call's results is an error.
func (p *partitions) must(results ...any) {
	p.Helper()
	if err, failed := results[len(results)-1].(error); failed {
		p.Fatal(err)
	}
}

// Binding rules. The zero value stands for a missing auth method.
var (
	ownService = api.ACLBindingRule{BindType: api.BindingRuleBindTypeService, BindName: "shop"}
	teamRole   = api.ACLBindingRule{BindType: api.BindingRuleBindTypeRole, BindName: "team"}
	otherRole  = api.ACLBindingRule{BindType: api.BindingRuleBindTypeService, BindName: "shop", Selector: `entity_name == "other"`}
)

func (p *partitions) createMethod(partition, name string, rule api.ACLBindingRule) {
	p.Helper()
	if rule.BindType == "" {
		return
	}
	in := &api.WriteOptions{Partition: partition}
	trust := map[string]any{"BoundIAMPrincipalARNs": []string{"arn:aws:iam::" + awslocal.DemoAccount + ":role/shop"}}
	p.must(p.admin.ACL().AuthMethodCreate(&api.ACLAuthMethod{Name: name, Type: "aws-iam", Config: trust}, in))
	rule.AuthMethod = name
	p.must(p.admin.ACL().BindingRuleCreate(&rule, in))
}

// task returns the environment of a task with a client agent.
func (p *partitions) task(method, flags, registration string) *taskenv.Env {
	return p.world.TaskEnv(fmt.Sprintf(`{"bootstrapDir":%q,"consulHTTPAddr":%q,"consulCACertFile":%q,%s,`+
		`"consulLogin":{"enabled":true,"includeEntity":false,"method":%q,"extraLoginFlags":[%s]}}`,
		p.world.Dir, p.server.URL(), p.server.Files.CA, registration, method, flags))
}

// tokensOf returns the partition of each token of an auth method.
func (p *partitions) tokensOf(method string) (found []string) {
	p.Helper()
	for _, partition := range []string{"default", "team"} {
		tokens, _, err := p.admin.ACL().TokenList(&api.QueryOptions{Partition: partition})
		p.must(err)
		for _, token := range tokens {
			if token.AuthMethod == method {
				found = append(found, partition)
			}
		}
	}
	return found
}

const serviceInTeam = `"service":{"port":80,"partition":"team"}`

func TestLogin_Partition(t *testing.T) {
	p := newPartitions(t)
	for i, tc := range []struct {
		name, registration, flags string
		inDefault, inTeam         api.ACLBindingRule
		want                      string // the token's partition; "" for a denial
	}{
		{name: "a service", inTeam: ownService, want: "team"},
		{name: "a gateway", registration: `"gateway":{"kind":"mesh-gateway","partition":"team"}`, inTeam: ownService, want: "team"},
		{name: "a method in both", inDefault: ownService, inTeam: ownService, want: "team"},
		{name: "no partition", registration: `"service":{"port":80}`, inDefault: ownService, inTeam: ownService, want: "default"},
		{name: "only a flag", registration: `"service":{"port":80}`, flags: `"-partition","team"`, inTeam: ownService, want: "team"},
		{name: "a flag wins", flags: `"-partition=default"`, inDefault: teamRole, inTeam: ownService, want: "default"},
		{name: "a flag has no fallback", flags: `"-partition=team"`, inDefault: teamRole},
		{name: "access from the default partition", inDefault: teamRole, want: "default"},
		{name: "the same beside a method for others", inDefault: teamRole, inTeam: otherRole, want: "default"},
		{name: "no access from the default partition", inDefault: ownService},
		{name: "denied, and no access", inDefault: ownService, inTeam: otherRole},
		{name: "no partition yet", registration: `"service":{"port":80,"partition":"later"}`, inDefault: ownService},
	} {
		method := fmt.Sprint("method-", i)
		p.createMethod("default", method, tc.inDefault)
		p.createMethod("team", method, tc.inTeam)
		env := p.task(method, tc.flags, cmp.Or(tc.registration, serviceInTeam))
		pair, err := NewPair(env)
		p.must(err)
		agent, err := ForAgent(env, method, "")
		p.must(err)

		for _, token := range []*IAM{pair.Service, agent} {
			_, err := token.Replace(t.Context(), "")
			if got := strings.Join(p.tokensOf(method), ","); got != tc.want || IsDenied(err) != (tc.want == "") {
				t.Errorf("%s: the login for %s returns %v with tokens in %q, want %q", tc.name, token.request.file, err, got, tc.want)
			}
			if err == nil {
				p.must(token.Close(t.Context(), time.Minute))
			}
			if left := p.tokensOf(method); len(left) > 0 {
				t.Errorf("%s: tokens are left in %v", tc.name, left)
			}
		}
	}
}

// Only the agent's container knows its flag -partition.
func TestRenewal_KeepsPartitionOfAgent(t *testing.T) {
	p := newPartitions(t)
	p.createMethod("default", aclsetup.DefaultClientMethod, ownService)
	p.createMethod("team", aclsetup.DefaultClientMethod, ownService)
	env := p.task("services", `"-partition","default"`, serviceInTeam)
	agent, err := ForAgent(env, aclsetup.DefaultClientMethod, "team")
	p.must(err)
	p.must(agent.Acquire(t.Context()))

	healthSync, err := NewPair(env)
	p.must(err)
	p.must(healthSync.Agent.renewIfDue(t.Context()))
	p.must(p.admin.ACL().Logout(&api.WriteOptions{Token: agent.Secret().Reveal()}))
	p.must(healthSync.Agent.renewIfDue(t.Context()))
	if got := p.tokensOf(aclsetup.DefaultClientMethod); !slices.Equal(got, []string{"team"}) {
		t.Errorf("after another login the agent has tokens in %v, want team", got)
	}
}
