package consul

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestMistakes_CommandLine(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{
		"PUT /v1/kv/a": "true", "PUT /v1/acl/token": tokenB, "PUT /v1/acl/role": `400 No such ACL policy with name "a,b"`,
		"PUT /v1/agent/service/register": "",
	})
	for _, c := range []struct {
		command string
		code    int
		want    string // in stderr; "" for no output
	}{
		{"config write FILE -token=s3cret", 1, "-token had no effect, because options end at the first argument."},
		{"intention check a b --namespace x", 2, "-namespace had no effect"},
		{"kv put a -token=s3cret", 0, "Warning: -token had no effect"},
		{"kv put a -flags=3", 0, "Its text was used as DATA."},
		{"kv put a file://FILE", 0, "write @ instead"},
		{"kv import file://FILE", 1, "write @ instead"},
		{"acl policy create -name p -rules file://FILE", 1, "put @ before"},
		{"acl auth-method create -name m -type jwt -config missing.json", 1, "put @ before"},
		{"kv put -- a -token", 0, ""},
		{"config write FILE --dry-run", 1, "--dry-run had no effect"},
		{"catalog nodes -filter Node == a", 1, "a value with spaces needs quotes"},
		{"catalog nodes -dc dc1", 1, "did you mean -datacenter?"},
		{"intention create -file FILE", 1, "expected JSON"},
		{"kv put a -5", 0, ""},
		{"acl token create -policy-name p -description my token -expires-ttl 1h", 0, "Warning: -expires-ttl had no effect"},
		{"acl token create -policy-name p -description my token", 0, "a value with spaces needs quotes"},
		{"acl token create -policy-name p -local false", 0, "write -local=false"},
		{"acl token create -description -policy-name p", 1, "-policy-name was read as the value of -description"},
		{"acl token create -expires-ttl 7d -local", 1, "write 168h"},
		{"acl token create -expires-ttl=2w", 1, "write 336h"},
		{"acl token create -role r", 1, "did you mean -role-id or -role-name?"},
		{"acl token list -json", 1, "-format=json"},
		{"acl role create -name r -policy-name a,b", 1, "repeat -policy-name"},
		{"acl policy create -name p -rules FILE", 1, "put @ before"},
		{"config write -f FILE", 1, "as an argument"},
		{"config write @FILE", 1, "without @"},
		{"config write .", 1, "lictor apply"},
		{"config read -kind service-default -name a", 1, "did you mean service-defaults?"},
		{"config read -kind router -name a", 1, "did you mean service-router?"},
		{"members -ca-file=~/ca.pem", 1, "$HOME"},
		{"members -token-file " + full, 1, "not its content"},
		{"snapshot inspect s3://a/b", 1, "local file"},
		{"validate FILE", 1, "consul config write"},
		{"services deregister web", 1, "use -id"},
		{"services register -name a -address 127.0.0.1:80", 0, "set the port separately"},
		{"-token=s3cret members", 127, "put options after"},
		{"token list", 127, "did you mean consul acl token?"},
		{"config apply", 1, "did you mean write?"},
		{"services list", 1, "consul catalog services"},
	} {
		got := api.Run(t, clitest.Split(c.command, "FILE", clitest.File(t, "a.hcl", `Kind = "mesh"`))...)
		clitest.Contains(t, "stderr of "+c.command, got.Err, c.want)
		if got.Code != c.code || strings.Contains(got.Err, "s3cret") {
			t.Errorf("%s = %+v, want exit code %d and no secret", c.command, got, c.code)
		}
	}
}

func TestMistakes_OptionsOfChild(t *testing.T) {
	if got := clitest.NewAPI(t, nil).Run(t, "lock", "a", "echo", "-n"); strings.Contains(got.Err, "no effect") {
		t.Errorf("lock a echo -n = %+v, want no hint about -n", got)
	}
}

func TestMistakes_ConfigEntry(t *testing.T) {
	for text, want := range map[string]string{
		`Kind = "mesh" Kind = "mesh"`:                                   "a file of its own",
		`{"apiVersion": "v1", "kind": "Mesh"}`:                          "Kubernetes",
		`resource "consul_config_entry" "a" {}`:                         "Terraform",
		`service { name = "a" }`:                                        "consul services register",
		`Kind = "proxy-defaults" protocol = "http"`:                     "write Config {",
		`Kind = "service-router" Routes { Match { PathPrefix = "/" } }`: "exists in Routes.Match.HTTP",
		`Kind = "service-resolver" Filter = "a"`:                        `exists in Subsets["NAME"]`,
	} {
		env := clitest.NewAPI(t, nil).At()
		env.Stdin = text
		clitest.Contains(t, "stderr for "+text, env.Run(t, "config", "write", "-").Err, want)
	}
}

func TestMistakes_Connection(t *testing.T) {
	responds := func(text string) string {
		return clitest.NewAPI(t, clitest.Answers{"GET /v1/acl/tokens": text, "GET /ui/v1/acl/tokens": text}).URL
	}
	unknown, page := responds("403 ACL not found"), responds("<html>")
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	silent := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer silent.Close()
	login := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, "<html>\n<title>Log in</title>\n<body></body></html>")
	}))
	defer login.Close()
	for _, c := range []struct{ address, option, want string }{
		{responds("403 Permission denied: anonymous token lacks permission 'acl:read'"), "-token=", "Export CONSUL_HTTP_TOKEN"},
		{unknown, "-token=" + full, "not its AccessorID"},
		{unknown, `-token="s3cret"`, "The token from -token is not a UUID"},
		{unknown, "-token-file=" + clitest.File(t, "token", "{\n\"SecretID\": \"s3cret\"}"), "The token from -token-file is not a UUID"},
		{unknown, "-ca-file=-----BEGIN s3cret", "got PEM text"},
		{strings.Replace(unknown, "http", "https", 1), "-token=", "The port has no TLS"},
		{`"` + unknown + `"`, "-token=", "without quotes"},
		{secure.Listener.Addr().String(), "-token=", "begin CONSUL_HTTP_ADDR with https://"},
		{secure.URL, "-tls-server-name=other", "to a name in the certificate"},
		{secure.URL, "-token=", "Set CONSUL_CACERT"},
		{silent.URL, "-token=", "sent no HTTP response"},
		{responds("404 Invalid URL path: not a recognized HTTP API endpoint"), "-token=", "upgrade all servers"},
		{page, "-token=", "a web page"},
		{login.URL + "/ui/", "-token=", "401 (<title>Log in</title>)\nRemove /ui"},
		{page + "/ui/", "-token=", "Remove /ui"},
		{responds("500 No path to datacenter"), "-token=", "consul catalog datacenters"},
	} {
		env := clitest.Environment{Root: Root(), Env: map[string]string{"CONSUL_HTTP_ADDR": c.address}}
		got := env.Run(t, "acl", "token", "list", c.option)
		if got.Code != 1 || !strings.Contains(got.Err, c.want) || strings.Contains(got.Err, "s3cret") {
			t.Errorf("acl token list %s at %s = %+v, want exit code 1, %q and no secret", c.option, c.address, got, c.want)
		}
	}
}
