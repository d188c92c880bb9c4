package controllerapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/controllerapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const prod = "arn:aws:ecs:us-west-2:111122223333:cluster/prod"

var own = controllerapi.Cluster{ARN: prod, Partition: "default"}

func newAPI(t *testing.T) (*apitest.CatalogWorld, *controllerapi.API) {
	w := apitest.NewCatalogWorld(t)
	return w, &controllerapi.API{Backend: w.Backend, Namespaces: w.Spaces, Roles: w.Roles}
}

func controllerOf(w *apitest.CatalogWorld, c controllerapi.Cluster) acl.Caller {
	return w.Caller(tenancy.Scope{Partition: c.Partition, Namespace: "default"}, fmt.Sprintf(`controller %q { policy = "write" }`, c.ARN))
}

// All clusters have similar names, and a task with the same ID.
func TestController_OnlyOwnCluster(t *testing.T) {
	w, a := newAPI(t)
	scopes := map[string]tenancy.Scope{"default": w.In("default", "team"), "p": w.In("p", "team")}
	clusters := []controllerapi.Cluster{own, {ARN: prod, Partition: "p"}}
	for _, change := range [][2]string{{"prod", "Prod"}, {"prod", "prod2"}, {"west", "east"}, {"1111", "9999"}, {"aws", "aws-cn"}} {
		clusters = append(clusters, controllerapi.Cluster{ARN: strings.Replace(prod, change[0], change[1], 1), Partition: "default"})
	}
	add := func(c controllerapi.Cluster, task, method string) string {
		id, scope := uuid.New(), scopes[c.Partition]
		w.Propose(fsm.TokenSet{Token: acl.Token{
			AccessorID: id, SecretID: logging.Secret(uuid.New()), Scope: scope, AuthMethod: method, AuthMethodNamespace: "default",
			Description: fmt.Sprintf(`token created via login: {"consul.hashicorp.com/cluster":%q,"consul.hashicorp.com/task-id":%q}`,
				c.ARN, task),
		}})
		service := &catalog.Service{ID: id, Service: "web"}
		if method != "" {
			service.Meta = map[string]string{"task-id": task, "task-arn": strings.Replace(c.ARN, "cluster/", "task/", 1) + "/" + task}
		}
		w.Register(catalogapi.Registration{Scope: scope, Node: catalog.Node{Node: c.ARN}, SkipNodeUpdate: true, Service: service})
		return id
	}
	var stopped []string
	for i, c := range clusters {
		stopped = append(stopped, add(c, "stopped", "tasks"))
		add(c, "stopped", "") // a clone of the token, and an instance that is no task
		add(c, fmt.Sprint("runs-", i), "tasks")
	}
	for i, c := range clusters {
		caller := controllerOf(w, c)
		for _, other := range slices.Delete(slices.Clone(clusters), i, i+1) {
			_, listErr := a.Inventory(caller, other)
			_, removeErr := a.RemoveTask(t.Context(), caller, other, "stopped")
			for n, err := range []error{
				listErr, removeErr, a.CreateNode(t.Context(), caller, other, "127.0.0.1"), a.CreateNamespace(t.Context(), caller, other, "a"),
			} {
				if !apitest.Denied(err) {
					t.Errorf("operation %d of %v on %v = %v, want a denial", n, c, other, err)
				}
			}
		}
		removed := apitest.Must(a.RemoveTask(t.Context(), caller, c, "stopped"))(t)
		if want := stopped[i : i+1]; !slices.Equal(removed.Tokens, want) || !slices.Equal(removed.Instances, want) {
			t.Errorf("RemoveTask(%v) = %v, want the token and the instance %s", c, removed, want)
		}
		if got := apitest.Must(a.Inventory(caller, c))(t).Tasks; !slices.Equal(got, []string{fmt.Sprint("runs-", i)}) {
			t.Errorf("Inventory(%v) = %q, want its running task", c, got)
		}
	}
}

func TestCreateNode_ChangesNoNode(t *testing.T) {
	w, a := newAPI(t)
	caller := controllerOf(w, own)
	apitest.WantError(t, a.CreateNode(t.Context(), caller, own, "localhost"), errs.Invalid, `Address: "localhost" is not an IP address`)
	server := controllerapi.Cluster{ARN: "server-1", Partition: "default"}
	if err := a.CreateNode(t.Context(), controllerOf(w, server), server, "127.0.0.1"); errs.KindOf(err) != errs.Invalid {
		t.Errorf("CreateNode(server-1) = %v, want errs.Invalid", err)
	}
	for _, address := range []string{"127.0.0.1", "127.0.0.2"} {
		if err := a.CreateNode(t.Context(), caller, own, address); err != nil || w.All() != "\n"+prod+" 127.0.0.1:" {
			t.Errorf("CreateNode(%s) = %v with the catalog %q, want the first address", address, err, w.All())
		}
	}
}

func TestCreateNamespace_FixedDefaults(t *testing.T) {
	w, a := newAPI(t)
	caller := controllerOf(w, own)
	create := func(name string) error { return a.CreateNamespace(t.Context(), caller, own, name) }
	if err := create("shop"); err == nil || !strings.Contains(err.Error(), `add partition = "default"`) {
		t.Errorf("CreateNamespace() without the policy = %v, want the missing setting", err)
	}
	policy := w.Policy(tenancy.Default, ecsstatus.CrossNamespacePolicy, "")
	w.In("default", "closed")
	for name, valid := range map[string]bool{"Shop": true, "shop": true, "closed": true, "": false, "*": false, "consul": false} {
		if err := create(name); (err == nil) != valid {
			t.Errorf("CreateNamespace(%q) = %v, want success = %t", name, err, valid)
		}
	}
	defaults := func(name string) *tenancy.NamespaceACLs {
		return apitest.Must(w.State.Read().Namespace(nil, "default", name))(t).ACLs
	}
	if got := defaults("shop").PolicyDefaults; len(got) != 1 || got[0].ID != policy.ID || defaults("closed") != nil {
		t.Errorf("defaults = %v and %v, want the policy only in the new namespace", got, defaults("closed"))
	}
	if got := apitest.Must(a.Inventory(caller, own))(t).Namespaces; !slices.Equal(got, []string{"closed", "shop"}) {
		t.Errorf("Inventory().Namespaces = %q, want closed and shop", got)
	}
	for n := 2; n <= 257; n++ {
		if err := create(fmt.Sprint("n", n)); (err == nil) != (n <= 256) {
			t.Fatalf("CreateNamespace() number %d = %v, want a limit of 256", n, err)
		}
	}
}

func TestCreateNamespace_DeletedStaysDeleted(t *testing.T) {
	w, a := newAPI(t)
	caller, admin := controllerOf(w, own), acl.Caller{Authorizer: acl.AllowAll()}
	w.Policy(tenancy.Default, ecsstatus.CrossNamespacePolicy, "")
	shop := w.In("default", "shop") // from before there was a record
	role := func() *acl.Role {
		return apitest.Must(w.State.Read().RoleByName(nil, shop, ecsstatus.TerminatingGatewayRole))(t)
	}
	if err := a.CreateNamespace(t.Context(), caller, own, "shop"); err != nil {
		t.Fatal(err)
	}

	if err := w.Roles.Delete(t.Context(), admin, shop, role().ID, nil); err != nil {
		t.Fatal(err)
	}
	if err := a.CreateNamespace(t.Context(), caller, own, "shop"); err != nil || role() != nil {
		t.Errorf("SAFETY: CreateNamespace() = %v, and the deleted role is %v, want neither", err, role())
	}

	if err := w.Spaces.Delete(t.Context(), admin, "default", "shop", nil); err != nil {
		t.Fatal(err)
	}
	err := a.CreateNamespace(t.Context(), caller, own, "shop")
	if !strings.Contains(fmt.Sprint(err), "lictor setup -repair") || w.State.Read().CheckScope(shop) == nil {
		t.Errorf("SAFETY: CreateNamespace() = %v for a deleted namespace, want the repair and no namespace", err)
	}
}
