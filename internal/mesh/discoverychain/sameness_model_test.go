package discoverychain

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	_ "github.com/lictor/lictor/test/support/seed"
)

// Services without entries of their own have the members of the group as targets, in order, whether the group is the
// default or a resolver names it. With random resolvers and protocols besides, a chain is refused or has each target once,
// none outside the group.
func TestCompile_SamenessGroupsEqualModel(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		members := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"default", "east", "north", "@west", "@south"}), 1, 5, rapid.ID).Draw(r, "members")
		local := rapid.Bool().Draw(r, "IncludeLocal") || !slices.Contains(members, "default")
		var list, want []string
		if local {
			want = append(want, "web.default.default.dc1")
		}
		for _, m := range members {
			peer, isPeer := strings.CutPrefix(m, "@")
			id := "web.default." + m + ".dc1"
			if isPeer {
				id, m = "web.default.default.external."+peer, `{"Peer":"`+peer+`"}`
			} else {
				m = `{"Partition":"` + m + `"}`
			}
			if list = append(list, m); !slices.Contains(want, id) {
				want = append(want, id)
			}
		}
		all := scoped{}
		group := all.add(t, "default", fmt.Sprintf(`{"Kind":"sameness-group","Name":"all","IncludeLocal":%v,"Members":[%s]}`, local, strings.Join(list, ",")))
		request := Request{Service: configentry.Service{Name: "web", Scope: tenancy.Default}, Datacenter: "dc1", TrustDomain: "td"}
		if rapid.Bool().Draw(r, "default") {
			request.DefaultGroup = group.SamenessGroup
		} else {
			all.add(t, "default", `{"Kind":"service-resolver","Name":"web","Redirect":{"SamenessGroup":"all"}}`)
		}
		if c, err := Compile(all.find, request); err != nil || order(c) != strings.Join(want, " ") {
			r.Fatalf("%v: %v, want %v", members, c, want)
		}

		for _, partition := range []string{"default", "east", "north"} {
			for _, name := range []string{"web", "db"} {
				if rapid.Bool().Draw(r, "http") {
					all.add(t, partition, `{"Kind":"service-defaults","Name":"`+name+`","Protocol":"http"}`)
				}
				resolver := rapid.SampledFrom([]string{"", `"Redirect":{"Service":"db"}`, `"Redirect":{"Service":"web","Partition":"east"}`, `"Redirect":{"Service":"db","Partition":"default"}`,
					`"Redirect":{"Peer":"west"}`, `"Redirect":{"SamenessGroup":"all"}`, `"Redirect":{"Service":"db","SamenessGroup":"all"}`,
					`"Failover":{"*":{"SamenessGroup":"all"}}`, `"Failover":{"*":{"Service":"db","SamenessGroup":"all"}}`}).Draw(r, "resolver")
				if resolver != "" {
					all.add(t, partition, `{"Kind":"service-resolver","Name":"`+name+`",`+resolver+`}`)
				}
			}
		}
		c, err := Compile(all.find, request)
		if errs.KindOf(err) == errs.Invalid {
			return
		}
		if err != nil {
			r.Fatal(err)
		}
		targets := strings.Fields(order(c))
		for i, id := range targets {
			if slices.Contains(targets[:i], id) || c.Targets[id] == nil {
				r.Errorf("%s twice or unknown: %v", id, targets)
			}
			if to := c.Targets[id]; to.Peer == "south" && to.Partition != "default" {
				r.Errorf("%s: a member of the group, but as a peer of another partition: %v", id, targets)
			}
		}
	})
}
