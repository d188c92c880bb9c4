package registry

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// startRegistry serves the repositories public, and with the login u:p basic and bearer. It returns its address.
func startRegistry(t *testing.T) string {
	documents := map[string]string{"html": "<html>", "empty": "{}"}
	store := func(text string) string {
		digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text)))
		documents[digest] = text
		return digest
	}
	var variants []string
	for _, arch := range []string{"unknown", "arm64", "amd64"} {
		platform := `"os": "linux", "architecture": "` + arch + `"`
		documents[arch] = `{"config": {"digest": "` + store(`{`+platform+`, "config": {"Entrypoint": ["/run"], "Cmd": ["`+arch+`"]}}`) + `"}}`
		variants = append(variants, `{"digest": "`+store(documents[arch])+`", "platform": {`+platform+`}}`)
	}
	documents["latest"] = `{"manifests": [` + strings.Join(variants, ",") + `]}`
	documents["arm-only"] = `{"manifests": [` + variants[1] + `]}`
	documents[otherDigest] = documents["amd64"]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		repository, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v2/"), "/")
		authorization := r.Header.Get("Authorization")
		loggedIn := authorization == "Basic dTpw"
		switch document, found := documents[path.Base(r.URL.Path)]; {
		case r.URL.Path == "/token" && r.FormValue("service") == "test" && (loggedIn || r.FormValue("scope") == "repository:public:pull"):
			fmt.Fprintf(w, `{"token": %q}`, r.FormValue("scope"))
		case repository == "basic" && !loggedIn:
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		case repository != "basic" && authorization != "Bearer repository:"+repository+":pull":
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		case !found:
			http.NotFound(w, r)
		default:
			fmt.Fprint(w, document)
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

var otherDigest = "sha256:" + strings.Repeat("0", 64)

func TestReadConfig(t *testing.T) {
	host, dir := startRegistry(t), t.TempDir()
	t.Setenv("PATH", dir)
	t.Setenv("DOCKER_CONFIG", dir)
	helper := "#!/bin/sh\nread -r server\n[ $server = " + host + ` ] && echo '{"Username": "u", "Secret": "p"}'`
	os.WriteFile(filepath.Join(dir, "docker-credential-test"), []byte(helper), 0o700)
	const amd64, arm64 = "{[/run] [amd64]}", "{[/run] [arm64]}"
	for _, tc := range []struct{ image, architecture, docker, want string }{
		{"public", "", "", amd64},
		{"public", "ARM64", "", arm64},
		{"public:arm64", "arm64", "", arm64},
		{"public:arm64", "X86_64", "", "it is for linux/arm64, not linux/amd64"},
		{"public:arm-only", "", "", "no variant for linux/amd64"},
		{"public", "MIPS", "", "neither X86_64 nor ARM64"},
		{"public:missing", "", "", "404"},
		{"public:html", "", "", "invalid character"},
		{"public:empty", "", "", "no configuration"},
		{"public@" + otherDigest, "", "", "does not match the digest"},
		{"basic", "", "", "run docker login"},
		{"bearer", "", `{"auths": {"other.example": {"auth": "dTpw"}}}`, "run docker login"},
		{"basic", "", `{"auths": {"HOST": {"auth": "dTpw"}}}`, amd64},
		{"bearer", "", `{"auths": {"https://HOST/v1/": {"auth": "dTpw"}}}`, amd64},
		{"bearer", "", `{"auths": {"HOST": {}}, "credsStore": "test"}`, amd64},
		{"bearer", "", `{"credHelpers": {"HOST": "test"}}`, amd64},
		{"bearer", "", `{"credHelpers": {"HOST": "missing"}}`, "docker-credential-missing"},
	} {
		os.WriteFile(filepath.Join(dir, "config.json"), []byte(strings.ReplaceAll(tc.docker, "HOST", host)), 0o600)
		if got := fmt.Sprint(ReadConfig(t.Context(), os.Getenv, host+"/"+tc.image, tc.architecture)); !strings.Contains(got, tc.want) {
			t.Errorf("ReadConfig(%s, %q) with %s = %s, want %s", tc.image, tc.architecture, tc.docker, got, tc.want)
		}
	}
}

// The token is requested in the image's region, and sent only to ECR.
func TestReadConfig_ECR(t *testing.T) {
	ecr := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/ecr/") {
			fmt.Fprint(w, `{"authorizationData": [{"authorizationToken": "dTpw"}]}`)
		}
	}))
	defer ecr.Close()
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": ecr.URL, "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_REGION": "us-east-1",
		"AWS_EC2_METADATA_DISABLED": "true", "DOCKER_CONFIG": t.TempDir(),
	} {
		t.Setenv(name, value)
	}
	for host, want := range map[string]string{
		"111122223333.dkr.ecr.eu-west-1.amazonaws.com":         "[amd64]",
		"111122223333.dkr-ecr.eu-west-1.on.aws":                "[amd64]",
		"111122223333.dkr.ecr.eu-west-2.amazonaws.com":         "cannot log in to ECR",
		"111122223333.dkr.ecr.eu-west-1.amazonaws.com.example": "run docker login",
	} {
		r := reader{Client{url: "http://" + startRegistry(t)}, reference{host, "basic", "latest"}, os.Getenv}
		if got := fmt.Sprint(r.config(t.Context(), platform{"linux", "amd64"})); !strings.Contains(got, want) {
			t.Errorf("config() of %s = %s, want %s", host, got, want)
		}
	}
}

func TestParseReference(t *testing.T) {
	for image, want := range map[string]reference{
		"nginx":                             {dockerHub, "library/nginx", "latest"},
		"docker.io/nginx:1.27":              {dockerHub, "library/nginx", "1.27"},
		"team/web:V1@" + otherDigest:        {dockerHub, "team/web", otherDigest},
		"Registry.example:5000/a/b/c:1-rc1": {"registry.example:5000", "a/b/c", "1-rc1"},
		"localhost/web":                     {"localhost", "web", "latest"},
		"${IMAGE}":                          {},
		"https://registry.example/web":      {},
		"registry.example/../web":           {},
	} {
		if got, err := parseReference(image); got != want || (err != nil) != (want == reference{}) {
			t.Errorf("parseReference(%q) = %v, %v, want %v", image, got, err, want)
		}
	}
}
