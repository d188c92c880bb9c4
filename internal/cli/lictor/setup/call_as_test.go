package setup

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/review"
)

func TestCallAs_InvalidFile(t *testing.T) {
	const role = `"` + demoRoles + `Dev"`
	for entry, want := range map[string]string{
		role + ` = "developers, qa"`:      "is not one name",
		role + ` = []`:                    "has no name",
		role + ` = ["*"]`:                 "has a wildcard",
		role + ` = ["Developers"]`:        "has upper case",
		role + ` = ["api-sidecar-proxy"]`: "ends with -sidecar-proxy",
		`developers = [` + role + `]`:     "is not the ARN",
	} {
		_, err := parseSetup([]byte("call_as = { " + entry + " }"))
		if err == nil || !strings.Contains(err.Error(), "call_as") || !strings.Contains(err.Error(), want) {
			t.Errorf("call_as with %s: error %v, want %q", entry, err, want)
		}
	}
}

// startCallAs returns a site at which Dev has only names, and Admins a name beside their rank.
func startCallAs(t *testing.T) *accessRun {
	var roles []awslocal.Role
	for i, name := range []string{"Dev", "Admins"} {
		roles = append(roles, awslocal.Role{
			Name: name, Path: "/", ID: fmt.Sprintf("AROA%017d", i),
			Trust: awslocal.Trust{Service: []string{"ecs-tasks.amazonaws.com"}},
		})
	}
	r := startAccessRun(t, rand.New(rand.NewPCG(1, 0)), roles)
	r.file["call_as"] = roleList{demoRoles + "Dev": {"developers", "shop/qa"}, demoRoles + "Admins": {"developers"}}
	return r
}

func (r *accessRun) wantOutput(out string, want ...string) {
	r.t.Helper()
	for _, text := range want {
		if !strings.Contains(out, text) {
			r.t.Errorf("the output lacks %q:\n%s", text, out)
		}
	}
}

func TestCallAs_Logins(t *testing.T) {
	r := startCallAs(t)
	login := func(role, title string) *api.ACLToken {
		t.Helper()
		_, params := r.prepareLogin(role, people.Method, reviewedID)
		token, _, err := r.client.ACL().Login(params, nil)
		r.must(err)
		r.wantOutput(token.Description, " as "+title+": ")
		return token
	}
	wantValid := func(token *api.ACLToken, want bool) {
		t.Helper()
		if _, _, err := r.client.ACL().TokenReadSelf(&api.QueryOptions{Token: token.SecretID}); (err == nil) != want {
			t.Errorf("reading the token %q = %v, want valid = %v", token.Description, err, want)
		}
	}
	r.wantOutput(r.setup(r.file, "-yes"), "role/Dev may log in as caller, calling as developers or shop/qa")
	r.setup(r.file, "-plan")
	r.wantOutput(r.setup(object{"call_as": r.file["call_as"], "server_id": reviewedID}, "-terraform", "-"),
		`resource "consul_acl_role" "lictor-call-as_default_shop_qa"`, `caller "qa"`)
	dev, admin := login("Dev", "caller, calling as developers or shop/qa"), login("Admins", "admin, calling as developers")
	r.wantNoDrift()

	r.file["call_as"] = roleList{demoRoles + "Dev": {"developers"}, demoRoles + "Admins": {"developers"}}
	r.wantOutput(r.setup(r.file, "-yes"), "are deleted", `delete role "lictor-call-as_default_shop_qa"`)
	wantValid(dev, false)
	wantValid(admin, true)

	dev = login("Dev", "caller, calling as developers")
	r.file["viewers"] = []string{demoRoles + "Dev"}
	r.file["call_as"] = roleList{demoRoles + "Dev": {"developers"}}
	r.setup(r.file, "-yes")
	wantValid(dev, true)    // after a promotion
	wantValid(admin, false) // although the name's role stays
	r.wantNoDrift()

	viewer := login("Dev", "viewer, calling as developers")
	delete(r.file, "call_as")
	r.setup(r.file, "-yes")
	wantValid(dev, false)
	wantValid(viewer, false)
	login("Dev", "viewer")
	policies, _, err := r.client.ACL().PolicyList(nil)
	r.must(err)
	if i := slices.IndexFunc(policies, func(p *api.ACLPolicyListEntry) bool { return people.IsOfCallAs(p.Name) }); i >= 0 {
		t.Errorf("the policy %s outlasts call_as", policies[i].Name)
	}
}

func TestCallAs_Review(t *testing.T) {
	r := startCallAs(t)
	r.put("catalog/register", object{"Node": "n", "Address": "127.0.0.1", "Service": object{"Service": "cart"}})
	r.file["call_as"] = roleList{demoRoles + "Dev": {"developers", "web"}, demoRoles + "Admins": {"cart"}}
	wantWarnings := func(file object) {
		t.Helper()
		r.planOf(file)
		r.wantOutput(r.lastStderr.String(), "web is also the name of a service", "cart is also the name of a service")
		if strings.Contains(r.lastStderr.String(), "developers is also") {
			t.Errorf("the plan takes developers for a service: %s", &r.lastStderr)
		}
	}
	wantWarnings(r.file)
	r.setup(r.file, "-yes")
	wantWarnings(object{"call_as": r.file["call_as"]}) // with the stored list of roles

	allow := func(name string) object { return object{"Name": name, "Action": "allow"} }
	r.put("config", object{"Kind": "service-defaults", "Name": "orders", "Protocol": "http"})
	for name, sources := range map[string][]object{
		"api":    {allow("developers"), allow("ci-nightly"), allow("ci-release")},
		"docs":   {allow("*"), {"Name": "developers", "Action": "deny"}},
		"orders": {{"Name": "developers", "Permissions": []object{{"Action": "allow", "HTTP": object{"Methods": []string{"GET"}}}}}},
	} {
		r.put("config", object{"Kind": "service-intentions", "Name": name, "Sources": sources})
	}
	r.put("acl/policy", object{"Name": "ci", "Rules": `caller_prefix "ci-" { policy = "write" } caller "ci-release" { policy = "deny" }`})
	token, _, err := r.client.ACL().TokenCreate(&api.ACLToken{Description: "CI", Policies: []*api.ACLLink{{Name: "ci"}}}, nil)
	r.must(err)

	ci, dev := []string{"token " + token.AccessorID + ` ("CI", no expiry)`}, []string{demoRoles + "Dev"}
	want := []review.Caller{
		{Name: "cart", Who: []string{demoRoles + "Admins"}, Service: true, Calls: []string{"docs"}},
		{Name: "ci-*", Who: ci, Calls: []string{"docs"}},
		{Name: "ci-nightly", Who: ci, Calls: []string{"api", "docs"}},
		{Name: "developers", Who: dev, Calls: []string{"api"}, ByRequest: []string{"orders"}},
		{Name: "web", Who: dev, Service: true, Calls: []string{"docs"}},
	}
	if got := r.review().Callers; !reflect.DeepEqual(got, want) {
		t.Errorf("the review's callers are\n%+v, want\n%+v", got, want)
	}
	_, out := r.exec("doctor", "-security")
	r.wantOutput(out, "As developers\n  "+dev[0]+"\n    may call api\n", "As web\n  "+dev[0]+"\n    this is also the name of a service")
}
