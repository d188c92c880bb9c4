package catalogapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A token can read the services that another partition exports to its own, if it has permission for imported services,
// and nothing else of that partition.
func TestCatalog_ExportedServices(t *testing.T) {
	const everything = `service_prefix "" { policy = "write" } node_prefix "" { policy = "write" }`
	newTown := func(t testing.TB) (*apitest.CatalogWorld, *apitest.EntryWorld, tenancy.Scope) {
		w := apitest.NewCatalogWorld(t)
		entries := apitest.WithEntries(w.World)
		east := w.In("east", "default")
		w.In("west", "default")
		w.Register(catalogapi.Registration{Scope: east, Node: catalog.Node{Node: "n1", Address: "10.0.0.1"}, Service: &catalog.Service{Service: "web", Connect: catalog.Connect{Native: true}}})
		w.Register(catalogapi.Registration{Scope: east, Node: catalog.Node{Node: "n1", Address: "10.0.0.1"}, Service: &catalog.Service{Service: "db"}})
		return w, entries, east
	}
	const exports = `{"Kind":"exported-services","Name":"east","Services":[{"Name":"web","Consumers":[{"Partition":"default"}]}]}`
	t.Run("who sees what", func(t *testing.T) {
		w, entries, east := newTown(t)
		west := tenancy.Scope{Partition: "west", Namespace: "default"}
		writer := w.Caller(tenancy.Default, `service "mine" { policy = "write" }`)
		for _, exported := range []bool{false, true} {
			if exported {
				entries.Set(east, exports)
			}
			for _, c := range []struct {
				name, rules string
				scope       tenancy.Scope
				service     string
				want        bool
			}{
				{"write permission for any service", `service "mine" { policy = "write" }`, tenancy.Default, "web", exported},
				{"read permission for everything", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`, tenancy.Default, "web", exported},
				{"read permission for services only", `service_prefix "" { policy = "read" }`, tenancy.Default, "web", false},
				{"no permission", ``, tenancy.Default, "web", false},
				{"a service that is not exported", everything, tenancy.Default, "db", false},
				{"another partition", everything, west, "web", false},
				{"the partition itself", everything, east, "web", true},
			} {
				caller := w.Caller(c.scope, c.rules)
				for _, connect := range []bool{false, true} {
					if connect && c.service == "db" {
						continue
					}
					f := catalogapi.Find{Scope: east, Name: c.service, Connect: connect}
					health, _, err := w.Catalog.ServiceHealth(apitest.Ctx, caller, f)
					services, _, serviceErr := w.Catalog.Service(apitest.Ctx, caller, f)
					if err != nil || serviceErr != nil || (len(health.Rows) == 1) != c.want || (len(services) == 1) != c.want {
						t.Errorf("exported %v: %s: %d, %d, %v, %v", exported, c.name, len(health.Rows), len(services), err, serviceErr)
					}
				}
			}
			nodes, _, err := w.Catalog.Nodes(apitest.Ctx, writer, catalogapi.Find{Scope: east})
			if err != nil || len(nodes) != 0 {
				t.Errorf("nodes: %v, %v", nodes, err)
			}
		}
	})
	t.Run("an export is news", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, entries, east := newTown(t)
			caller := w.Caller(tenancy.Default, everything)
			f := catalogapi.Find{Scope: east, Name: "web"}
			_, meta, err := w.Catalog.ServiceHealth(apitest.Ctx, caller, f)
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				time.Sleep(time.Second)
				entries.Set(east, exports)
			}()
			began := time.Now()
			f.Read = operation.Read{MinIndex: meta.Index, MaxWait: time.Minute}
			health, after, err := w.Catalog.ServiceHealth(apitest.Ctx, caller, f)
			if err != nil || len(health.Rows) != 1 || time.Since(began) != time.Second {
				t.Errorf("%v, %+v after %v, %v", health.Rows, after, time.Since(began), err)
			}
		})
	})
}
