package configdir

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

var secretKeys = base64.StdEncoding.EncodeToString([]byte(`{"keys":[{"kty":"oct","k":"c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2U"}]}`))

var sampleEntries = []string{
	`{"Kind":"mesh","TLS":{"Incoming":{"TLSMinVersion":"TLSv1_2"}},"AllowEnablingPermissiveMutualTLS":true}`,
	`{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http","a.b":{"list":["${x\"\\","ü\n",1.5,false,{"k":""}]},"true":0}}`,
	`{"Kind":"proxy-defaults","Name":"global","Partition":"east","Config":{"list":[null,[1]]}}`,
	`{"Kind":"sameness-group","Name":"all","Members":[{"Partition":"default"},{"Partition":"east"}]}`,
	`{"Kind":"jwt-provider","Name":"okta","Issuer":"x","JSONWebKeySet":{"Local":{"JWKS":"` + secretKeys + `"}}}`,
	`{"Kind":"service-defaults","Name":"Web","MutualTLSMode":"permissive","Meta":{"a":"1","A":""},
		"UpstreamConfig":{"Defaults":{"Limits":{"MaxConnections":0},"PassiveHealthCheck":{"Interval":"1.5s","BaseEjectionTime":"1s"}}}}`,
	`{"Kind":"service-defaults","Name":"web","Namespace":"team"}`,
	`{"Kind":"service-defaults","Name":".web","Partition":"east"}`,
	`{"Kind":"service-resolver","Name":"api","ConnectTimeout":"3s","Subsets":{"v1":{"Filter":"Service.Meta.v == \"1\""},"v2":{}},
		"Failover":{"*":{"Service":"web"}}}`,
	`{"Kind":"service-splitter","Name":"api","Splits":[{"Weight":33.33,"ServiceSubset":"v1"},{"Weight":66.67},{"Weight":0,"Service":"x"}]}`,
	`{"Kind":"service-router","Name":"api","Routes":[{"Destination":{"RequestHeaders":{"Set":{"X-A":"b"}},"RetryOnStatusCodes":[503]}}]}`,
	`{"Kind":"service-intentions","Name":"api","JWT":{"Providers":[{"Name":"okta"}]},"Sources":[{"Name":"z","Peer":"p","Action":"deny"},
		{"Name":"g","SamenessGroup":"all","Action":"allow"},{"Name":"a","Namespace":"default","Action":"allow"}]}`,
	`{"Kind":"service-intentions","Name":"*","Namespace":"*","Mode":"audit","Sources":[{"Name":"*","Namespace":"*","Action":"deny"}]}`,
	`{"Kind":"service-intentions","Name":"db","Namespace":"team","Sources":[{"Name":"a","Namespace":"default","Action":"allow"}]}`,
	`{"Kind":"exported-services","Name":"east","Services":[{"Name":"web","Consumers":[{"Partition":"default"}]}]}`,
	`{"Kind":"ingress-gateway","Name":"in","Listeners":[{"Port":80,"Protocol":"http","Services":[{"Name":"api"}]}]}`,
	`{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"legacy"}]}`,
	`{"Kind":"file-system-certificate","Name":"cert","Certificate":"/c.pem","PrivateKey":"/k.pem"}`,
	`{"Kind":"api-gateway","Name":"edge","Listeners":[{"Name":"h","Port":80,"Protocol":"http"}]}`,
	`{"Kind":"http-route","Name":"r","Parents":[{"Name":"edge"}],"Rules":[{"Services":[{"Name":"api"}]}]}`,
	`{"Kind":"tcp-route","Name":"r","Parents":[{"Name":"edge"}],"Services":[{"Name":"db"}]}`,
}

func newScopedCluster(t *testing.T) *cluster {
	c := newOwnedCluster(t)
	c.Must("PUT", "/v1/partition", `{"Name":"east"}`, nil)
	c.Must("PUT", "/v1/namespace/team", "{}", nil)
	return c
}

func newFilledCluster(t *testing.T) *cluster {
	c := newScopedCluster(t)
	for _, entry := range sampleEntries {
		c.Must("PUT", "/v1/config", entry, nil)
	}
	c.Must("POST", "/v1/connect/intentions", `{"SourceName":"old","DestinationName":"legacy","Action":"allow","Meta":{"a":"b"}}`, nil)
	return c
}

func TestExport_RoundTrip(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	for _, format := range []string{"hcl", "json"} {
		t.Run(format, func(t *testing.T) {
			c := newFilledCluster(t)
			c.run("export -secrets -format "+format, 0, "22 written, 0 unchanged")
			c.run("apply -plan -prune", 0, "Nothing to change.")
			for _, name := range []string{"proxy-defaults/global", "default/_all/service-intentions/_all", "default/team/service-defaults/web"} {
				if _, err := os.Stat(filepath.Join(c.dir, name+"."+format)); err != nil {
					t.Error(err)
				}
			}
			other := newScopedCluster(t)
			other.dir = c.dir
			if out := other.run("apply -yes", 0, "22 to create"); strings.Contains(out, secretKeys) {
				t.Error("the plan shows a secret")
			}
			other.run("export -secrets", 0, "0 written, 22 unchanged")
			other.dir = t.TempDir()
			other.run("apply -yes -prune -force -owner shop", 0, "22 to delete")
		})
	}
}

func TestExport_Secrets(t *testing.T) {
	c := newFilledCluster(t)
	c.run("export", 0, "skipped jwt-provider okta", "21 written")
	c.run("apply -plan", 0)
	c.run("export -secrets", 0, "1 written")
	if info, err := os.Stat(filepath.Join(c.dir, "jwt-provider/okta.hcl")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file with a secret is %v, %v; want mode 0600", info, err)
	}
	c.token = c.Token("reader", `partition_prefix "" { mesh = "read"
		namespace_prefix "" { service_prefix "" { policy = "read" intentions = "read" } } }`)
	c.run("apply -plan", 0, "cannot tell whether the secret key of jwt-provider okta has changed")
}

func TestExport_ExistingFiles(t *testing.T) {
	c := newCluster(t)
	commented := "# why\n" + defaults("api", "http")
	c.write("mine/api.hcl", commented, "service-defaults/new.hcl", defaults("web", "http"))
	c.run("apply -yes", 0)
	c.Must("PUT", "/v1/config", `{"Kind":"service-defaults","Name":"web","Protocol":"grpc"}`, nil)
	c.Must("PUT", "/v1/config", `{"Kind":"service-defaults","Name":"new","Protocol":"tcp"}`, nil)
	c.run("export", 0, "2 written, 1 unchanged")
	for name, want := range map[string]string{
		"mine/api.hcl": commented, "service-defaults/new.hcl": defaults("web", "grpc"), "service-defaults/new-2.hcl": defaults("new", "tcp"),
	} {
		got, err := os.ReadFile(filepath.Join(c.dir, name))
		if routestest.Check(t, err); string(got) != want {
			t.Errorf("%s is\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestApply_NamespaceOfFlagAndToken(t *testing.T) {
	c := newScopedCluster(t)
	c.write("a.hcl", defaults("api", "http"))
	c.run("apply -yes", 0, "+ service-defaults api ")
	c.run("apply -yes -prune -namespace team", 0, "+ service-defaults team/api ", "0 to delete")
	var token struct{ SecretID string }
	c.Must("PUT", "/v1/acl/token?ns=team", `{"ServiceIdentities":[{"ServiceName":"api"}]}`, &token)
	c.token = token.SecretID
	c.write("a.hcl", defaults("api", "grpc"))
	c.run("apply -yes", 0, "~ service-defaults team/api ")
}
