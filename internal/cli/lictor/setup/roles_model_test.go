package setup

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/tier"
)

var modelAccounts = []string{awslocal.DemoAccount, "210987654321"}

type modelRole struct {
	awslocal.Role
	account string
}

func (r *modelRole) arn() string { return "arn:aws:iam::" + r.account + ":role" + r.Path + r.Name }

func (r *modelRole) may(action string) bool { return slices.Contains(r.Permissions[0].Action, action) }

// modelOwner has the settings of lictor setup or of the controller.
type modelOwner struct {
	cluster, path string
	accounts      []string
	listed        map[*modelRole][]string
	written       roleList
}

// modelServices has the namespace and the links for each entry of a list.
var modelServices = map[string][]string{
	"web": {"default", "web"}, "Cart.default": {"default", "cart"}, "api.shop": {"shop", "api"}, "db.shop": {"shop", "db"},
	"mesh-gateway:gw": {"default", "gw", "consul-ecs-mesh-gateway-role"},
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// randomRoles returns roles with the same names in both accounts.
func randomRoles(r *rand.Rand) (fixture awslocal.Fixture, roles []*modelRole) {
	for _, id := range modelAccounts {
		account := awslocal.Account{ID: id}
		for i := range 40 {
			tags := map[string]string{
				pick(r, "lictor.cluster", "lictor.cluster", "lictor.cluster", "Lictor.Cluster"): pick(r, "prod", "prod", "prod", "dev", "Prod", ""),

				taskrole.TagServiceName: pick(r, "tagged", "tagged", "Tagged", ""), taskrole.TagNamespace: pick(r, "", "shop"),
			}
			maps.DeleteFunc(tags, func(_, value string) bool { return value == "" })
			actions := pick(r, []string{"iam:GetRole"}, []string{"iam:GetRole"}, []string{"sts:GetWebIdentityToken"}, nil)
			role := awslocal.Role{
				Name: fmt.Sprint("Role", i), Path: pick(r, "/", "/a/b/", "/consul-ecs/", "/plane/"), ID: fmt.Sprintf("AROA%s%05d", id, i), Tags: tags,
				Permissions: []awslocal.Permission{{Action: append(actions, "iam:Enable*"), Resource: []string{"*"}}},
				Trust:       awslocal.Trust{Service: []string{"ecs-tasks.amazonaws.com"}},
			}
			account.Roles, roles = append(account.Roles, role), append(roles, &modelRole{role, id})
		}
		fixture.Accounts = append(fixture.Accounts, account)
	}
	return fixture, roles
}

func randomOwner(r *rand.Rand, roles []*modelRole, path string, accounts []string) modelOwner {
	o := modelOwner{pick(r, "", "prod", "prod"), path, accounts, map[*modelRole][]string{}, roleList{}}
	for _, i := range r.Perm(len(roles))[:15] {
		role := roles[i]
		for range 1 + r.IntN(3) {
			o.listed[role] = append(o.listed[role], pick(r, slices.Sorted(maps.Keys(modelServices))...))
		}
		o.written[pick(r, role.arn(), strings.ToLower(role.arn()), "arn:aws:iam::"+role.account+":role/"+role.Name)] = o.listed[role]
	}
	return o
}

// predict is docs/access/logins.md. It returns how a role is admitted and what its token grants, "" for a denied login.
func predict(owners []modelOwner, role *modelRole, namespace string, issuers bool) (way, want string) {
	links := map[string][]string{}
	var named, byTags, byPath bool
	for _, o := range owners {
		for _, entry := range o.listed[role] {
			service := modelServices[entry]
			links[service[0]] = append(links[service[0]], service[1:]...)
		}
		trusted := slices.Contains(o.accounts, role.account)
		named = named || o.cluster != ""
		byTags = byTags || trusted && o.cluster != "" && role.Tags["lictor.cluster"] == o.cluster
		byPath = byPath || trusted && role.Path == o.path
	}
	if len(links) > 0 {
		if namespace == "" {
			namespace = slices.Min(slices.Collect(maps.Keys(links))) // default, or the only one
		}
		if links[namespace] == nil {
			return "list", ""
		}
		return "list", grants(namespace, links[namespace]...)
	}
	if role.Tags[taskrole.TagServiceName] != "" {
		want = grants(cmp.Or(role.Tags[taskrole.TagNamespace], "default"), "tagged")
	}
	switch cluster := role.Tags["lictor.cluster"] + role.Tags["Lictor.Cluster"]; {
	case !role.may("iam:GetRole") && !(issuers && role.may("sts:GetWebIdentityToken")), named && cluster != "" && cluster != "prod":
		return "", ""
	case byTags && want != "":
		return "tags", want
	case byPath:
		return "path", want
	}
	return "", ""
}

// lictor setup and the controller take turns with random settings, and random roles log in.
func TestRoles_Model(t *testing.T) {
	tier.In(t, "ci:long", "release:seeds")
	seed, rounds := uint64(1), 6
	if tier.Release.Enabled() {
		seed, rounds = rand.Uint64(), 16 // the AWS clients of each login leave idle connections
	}
	r := rand.New(rand.NewPCG(seed, 0))
	fixture, roles := randomRoles(r)
	s := newPlaneSite(t, fixture)
	issuers := []string{s.enableIssuer(roles[0].arn()), s.enableIssuer(roles[len(roles)-1].arn())}
	_, _, err := s.client.Namespaces().Create(&api.Namespace{Name: "shop"}, nil)
	s.must(err)
	seen := map[string]int{}
	for round := range rounds {
		own := randomOwner(r, roles, "/consul-ecs/", pick(r, modelAccounts, modelAccounts[:1], modelAccounts[1:]))
		plane, trusted := randomOwner(r, roles, "/plane/", modelAccounts[:1]), pick(r, issuers, []string{})
		file := object{"accounts": own.accounts, "cluster": own.cluster, "roles": own.written, "namespaces": true, "issuers": trusted}
		steps := []func(){func() { s.setup(file, "-yes") }, func() { s.control(taskrole.Trust{Cluster: plane.cluster, Roles: plane.written}) }}
		steps[round%2]()
		steps[1-round%2]()
		s.setup(file, "-plan")
		for range 80 {
			role, namespace, method := pick(r, roles...), pick(r, "", "", "", "shop"), aclsetup.DefaultServiceMethod
			way, want := predict([]modelOwner{own, plane}, role, namespace, len(trusted) > 0)
			if r.IntN(5) == 0 {
				method, want = aclsetup.DefaultClientMethod, ""
				clients := own
				clients.listed = nil
				if way, _ = predict([]modelOwner{clients}, role, "", false); way != "" {
					want = "default: node"
				}
			}
			seen[way]++
			calls := s.iamCalls()
			got, err := s.login(method, role.arn(), namespace)
			calls = s.iamCalls() - calls
			lacksAdvice := way == "" && method == aclsetup.DefaultServiceMethod && !strings.Contains(fmt.Sprint(err), taskrole.ListAdvice)
			if got != want || way == "list" && calls > 0 || lacksAdvice {
				t.Fatalf("seed %d, round %d: login with %s of %+v for %q = %q, %v, with %d calls to IAM; want %q by %q",
					seed, round, method, role, namespace, got, err, calls, want, way)
			}
		}
	}
	if t.Log(seen); len(seen) != 4 {
		t.Errorf("logins by way = %v, want three ways and denials", seen)
	}
}
