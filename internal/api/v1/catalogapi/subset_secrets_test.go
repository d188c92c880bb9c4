package catalogapi_test

import (
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// An operator writes the filter, and a proxy's token evaluates it.
func TestEndpoints_SubsetCannotProbeSecrets(t *testing.T) {
	w := apitest.NewCatalogWorld(t)
	w.Sidecar("n", "127.0.0.1", "api", catalog.Passing)
	w.Register(catalogapi.Registration{Node: catalog.Node{Node: "n", Address: "127.0.0.1"}, Checks: []catalog.Check{{
		CheckID: "a", Status: catalog.Passing, Definition: catalog.CheckDefinition{Method: "PUT", Body: "secret"},
	}}})
	of := configentry.Service{Name: "api", Scope: tenancy.Default}
	for filter, want := range map[string]int{`Checks.Definition.Method == PUT`: 1, `Checks.Definition.Body == secret`: 0} {
		found := apitest.Must(w.Catalog.Endpoints(w.Root, w.State.Read(), nil, nil, of, configentry.ResolverSubset{Filter: filter}))(t)
		if len(found.List) != want {
			t.Errorf("the subset %s has %d endpoints, want %d", filter, len(found.List), want)
		}
	}
}
