package discoverychain

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// scoped are config entries of several partitions, by partition and key.
type scoped map[string]*configentry.Entry

func (e scoped) find(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
	return e[s.Partition+"/"+configentry.Key(k, name)], nil
}

func (e scoped) add(t *testing.T, partition, text string) *configentry.Entry {
	t.Helper()
	entry, err := configentry.DecodeJSON([]byte(text))
	if err == nil {
		entry.Scope = tenancy.Scope{Partition: partition, Namespace: tenancy.DefaultName}
		err = entry.Normalize()
	}
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	e[partition+"/"+entry.Key()] = entry
	return entry
}

// order returns the targets of a chain's only resolver in the order in which they are tried.
func order(c *Chain) string {
	r := c.Nodes[c.StartNode].Resolver
	all := []string{r.Target}
	if r.Failover != nil {
		all = append(all, r.Failover.Targets...)
	}
	return strings.Join(all, " ")
}

func TestCompile_SamenessGroups(t *testing.T) {
	const (
		local = "web.default.default.dc1"
		east  = "web.default.east.dc1"
		peer  = "web.default.default.external.west"

		members = `"Members":[{"Partition":"east"},{"Partition":"default"},{"Peer":"west"}]`
		group   = `default {"Kind":"sameness-group","Name":"All",` + members + `}`
		first   = `default {"Kind":"sameness-group","Name":"all","IncludeLocal":true,` + members + `}`
		always  = `default {"Kind":"sameness-group","Name":"all","DefaultForFailover":true,"IncludeLocal":true,` + members + `}`
	)
	for _, tc := range []struct {
		name    string
		entries []string
		want    string
	}{
		{"a group without default", []string{first}, local},
		{"the default group", []string{always}, local + " " + east + " " + peer},
		{"the default group without the local partition first", []string{strings.Replace(always, `"IncludeLocal":true,`, "", 1)}, east + " " + local + " " + peer},
		{"a failover of its own", []string{always, `default {"Kind":"service-resolver","Name":"web","Failover":{"*":{"Service":"db"}}}`}, local + " db.default.default.dc1"},
		{"a resolver without failover", []string{always, `default {"Kind":"service-resolver","Name":"web","ConnectTimeout":"3s"}`}, local + " " + east + " " + peer},
		{"a redirect to a partition", []string{always, `default {"Kind":"service-resolver","Name":"web","Redirect":{"Service":"web","Partition":"east"}}`}, east},
		{"a redirect to a peer", []string{always, `default {"Kind":"service-resolver","Name":"web","Redirect":{"Peer":"west"}}`}, peer},
		{"failover to a group", []string{group, `default {"Kind":"service-resolver","Name":"web","Failover":{"*":{"SamenessGroup":"all"}}}`}, local + " " + east + " " + peer},
		{"failover to another service of a group", []string{first, `default {"Kind":"service-resolver","Name":"web","Failover":{"*":{"SamenessGroup":"all","Service":"db"}}}`},
			local + " db.default.default.dc1 db.default.east.dc1 db.default.default.external.west"},
		{"a redirect to a group", []string{group, `default {"Kind":"service-resolver","Name":"web","Redirect":{"SamenessGroup":"ALL"}}`}, east + " " + local + " " + peer},
		{"a redirect to an unknown group", []string{`default {"Kind":"service-resolver","Name":"web","Redirect":{"SamenessGroup":"all"}}`}, local},
		{"a redirect to a group from which another leads to a partition", []string{group, `default {"Kind":"service-resolver","Name":"web","Redirect":{"Service":"db","SamenessGroup":"all"}}`,
			`default {"Kind":"service-resolver","Name":"db","Redirect":{"Service":"web","Partition":"east"}}`}, east},
		{"redirects to groups in both partitions", []string{group, `default {"Kind":"service-resolver","Name":"web","Redirect":{"SamenessGroup":"all"}}`,
			`east {"Kind":"sameness-group","Name":"all",` + members + `}`, `east {"Kind":"service-resolver","Name":"web","Redirect":{"SamenessGroup":"all"}}`}, east + " " + local + " " + peer},
		{"another protocol in a member", []string{always, `east {"Kind":"service-defaults","Name":"web","Protocol":"http"}`}, local + " " + peer},
		{"a redirect in a member", []string{always, `east {"Kind":"service-resolver","Name":"web","Redirect":{"Service":"api"}}`}, local + " api.default.east.dc1 " + peer},
		{"a subset that a member does not have", []string{always, `default {"Kind":"service-resolver","Name":"web","Subsets":{"v1":{}},"Redirect":{"Service":"web","ServiceSubset":"v1"}}`},
			"v1." + local + " " + peer},
		{"a default subset in each member", []string{always, `default {"Kind":"service-resolver","Name":"web","Subsets":{"v1":{}},"DefaultSubset":"v1"}`,
			`east {"Kind":"service-resolver","Name":"web","Subsets":{"v2":{}},"DefaultSubset":"v2"}`}, "v1." + local + " v2." + east + " " + peer},
	} {
		all, r := scoped{}, Request{Service: configentry.Service{Name: "web", Scope: tenancy.Default}, Datacenter: "dc1", TrustDomain: "td"}
		for _, text := range tc.entries {
			partition, entry, _ := strings.Cut(text, " ")
			if e := all.add(t, partition, entry); e.SamenessGroup != nil && e.SamenessGroup.DefaultForFailover {
				r.DefaultGroup = e.SamenessGroup
			}
		}
		c, err := Compile(all.find, r)
		if err != nil {
			t.Errorf("%s: %v", tc.name, err)
			continue
		}
		if got := order(c); got != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, got, tc.want)
		}
		if c.Default != slices.Equal(tc.entries, []string{first}) {
			t.Errorf("%s: Default is %v", tc.name, c.Default)
		}
		r.WithoutGroups = true
		if c, err = Compile(all.find, r); err != nil || strings.Contains(order(c), "east") && !strings.Contains(tc.name, "a partition") {
			t.Errorf("%s: for another cluster: %+v, %v", tc.name, c, err)
		}
	}
}

func TestCompile_SamenessGroupWithoutUsableMember(t *testing.T) {
	all := scoped{}
	for _, text := range []string{
		`{"Kind":"sameness-group","Name":"all","Members":[{"Partition":"default"}]}`,
		`{"Kind":"service-resolver","Name":"web","Redirect":{"Service":"db","SamenessGroup":"all"}}`,
		`{"Kind":"service-resolver","Name":"db","Redirect":{"Service":"db","Partition":"east"}}`,
	} {
		all.add(t, "default", text)
	}
	all.add(t, "east", `{"Kind":"service-defaults","Name":"db","Protocol":"http"}`)
	r := Request{Service: configentry.Service{Name: "web", Scope: tenancy.Default}, Datacenter: "dc1", TrustDomain: "td"}
	if c, err := Compile(all.find, r); errs.KindOf(err) != errs.Invalid {
		t.Errorf("%+v, %v", c, err)
	}
}
