package operation_test

import (
	"fmt"
	"testing"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// manyTokens creates n tokens with three policies and a distinct service identity.
func manyTokens(w *apitest.World, n int) []logging.Secret {
	var links []acl.Link
	for i := range 3 {
		p := w.Policy(tenancy.Default, fmt.Sprintf("p%d", i), fmt.Sprintf(`key_prefix "k%d/" { policy = "write" }
service_prefix "s%d" { policy = "read" }
node_prefix "" { policy = "read" }`, i, i))
		links = append(links, acl.Link{ID: p.ID})
	}
	secrets := make([]logging.Secret, n)
	for i := range secrets {
		secrets[i] = w.Token(tenancy.Default, acl.Token{
			Policies: links, ServiceIdentities: []acl.ServiceIdentity{{ServiceName: fmt.Sprintf("service-%d", i)}},
		}).SecretID
	}
	return secrets
}

func BenchmarkResolveWarm(b *testing.B) {
	w := apitest.NewWorld(b)
	secrets := manyTokens(w, 1000)
	for _, s := range secrets {
		w.Resolve(s)
	}
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for i := 0; pb.Next(); i++ {
			w.Resolve(secrets[i%len(secrets)])
		}
	})
}

func BenchmarkResolveCold(b *testing.B) {
	w := apitest.NewWorld(b)
	secrets := manyTokens(w, 10000)
	r := w.Resolver
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		if i%len(secrets) == 0 {
			r.ClearTokens()
		}
		w.Resolve(secrets[i%len(secrets)])
	}
}

// BenchmarkBlock is a blocking query that has a response, like one that was woken.
func BenchmarkBlock(b *testing.B) {
	w := apitest.NewWorld(b)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := w.Block(apitest.Ctx, w.Root, operation.Read{MinIndex: 1}, func(_ acl.Caller, _ *state.Tx, _ memdb.WatchSet) (uint64, error) { return 2, nil }); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkSelfRead(b *testing.B) {
	w := apitest.NewWorld(b)
	secrets := manyTokens(w, 10000)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for i := 0; pb.Next(); i++ {
			if _, _, err := w.Tokens.Self(apitest.Ctx, secrets[i%len(secrets)], operation.Read{}); err != nil {
				b.Error(err)
			}
		}
	})
}

func BenchmarkLogin(b *testing.B) {
	w := apitest.NewWorld(b)
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default}, nil))(b)
	apitest.Must(w.Rules.Create(apitest.Ctx, w.Root, authmethod.BindingRule{
		AuthMethod: "m", BindType: "service", BindName: "${entity_tags.service}", Selector: `entity_name != "nobody"`, Scope: tenancy.Default,
	}))(b)
	req := loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=task entity_tags.service=web"}
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		if _, err := w.Logins.Login(apitest.Ctx, req); err != nil {
			b.Fatal(err)
		}
	}
}
