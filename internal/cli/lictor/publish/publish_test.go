package publish

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

func digest(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

// fakeECR refuses missing credentials and repositories, wrong digests, and manifests whose parts are missing.
type fakeECR struct {
	has     map[string]bool // repositories, and REPOSITORY@REFERENCE
	upload  []byte
	uploads int
}

func (e *fakeECR) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var in struct {
		Manifests, Layers []struct{ Digest string }
		RepositoryName    string
		RepositoryNames   []string
	}
	_ = json.Unmarshal(body, &in) // layers are not JSON
	repository, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v2/"), "/")
	last, ok := filepath.Base(r.URL.Path), true
	switch _, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), "."); {
	case action == "GetAuthorizationToken":
		fmt.Fprintf(w, `{"authorizationData": [{"authorizationToken": "QVdTOng=", "proxyEndpoint": "http://%s"}]}`, r.Host)
	case action == "DescribeRepositories":
		ok = e.has[in.RepositoryNames[0]]
	case action == "CreateRepository":
		ok, e.has[in.RepositoryName] = !e.has[in.RepositoryName], true
	case r.Header.Get("Authorization") != "Basic QVdTOng=" || !e.has[repository]:
		ok = false
	case r.Method == http.MethodHead:
		ok = e.has[repository+"@"+last]
	case r.Method != http.MethodPut:
		e.upload = body
		w.Header().Set("Location", "/v2/"+repository+"/blobs/uploads/1")
	case last == "1":
		ok, e.has[repository+"@"+digest(e.upload)] = r.FormValue("digest") == digest(e.upload), true
		e.uploads++
	default:
		for _, part := range append(in.Manifests, in.Layers...) {
			ok = ok && e.has[repository+"@"+part.Digest]
		}
		e.has[repository+"@"+last] = ok
	}
	if !ok {
		http.Error(w, `{"__type": "RepositoryNotFoundException"}`, http.StatusBadRequest)
	}
}

func TestPublish_Twice(t *testing.T) {
	dir := t.TempDir()
	for _, name := range images {
		blobs := filepath.Join(dir, name+".oci", "blobs", "sha256")
		write := func(file string, content []byte) string {
			if err := os.MkdirAll(blobs, 0o700); err != nil || os.WriteFile(filepath.Join(blobs, file), content, 0o600) != nil {
				t.Fatal("cannot write", file)
			}
			return `{"mediaType": "application/json", "digest": "` + digest(content) + `"}`
		}
		blob := func(text string) string { return write(digest([]byte(text))[7:], []byte(text)) }
		image := blob(`{"config": ` + blob("{}") + `, "layers": [` + blob(name) + `]}`)
		write("../../index.json", []byte(`{"manifests": [`+blob(`{"manifests": [`+image+`]}`)+`]}`))
	}
	ecr := &fakeECR{has: map[string]bool{}}
	server := httptest.NewServer(ecr)
	defer server.Close()
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
	for range 2 {
		var out bytes.Buffer
		env := &command.Env{Out: &out, Err: &out, Getenv: os.Getenv}
		code := command.Run(t.Context(), env, Command(), []string{"-region=us-west-2", "-tag=v1", dir})
		if code != 0 || !ecr.has["consul-ecs@v1"] || ecr.uploads != 8 || !strings.HasSuffix(out.String(), "/consul-ecs-envoy:v1\n") {
			t.Fatalf("exit code %d after %d uploads, want 0 after 8: %s", code, ecr.uploads, &out)
		}
	}
	os.RemoveAll(filepath.Join(dir, envoyImage+".oci"))
	var out bytes.Buffer
	env := &command.Env{Out: &out, Err: &out, Getenv: os.Getenv}
	code := command.Run(t.Context(), env, Command(), []string{"-region=us-west-2", "-tag=v0", dir})
	if code != 0 || !ecr.has["lictor@v0"] || !strings.Contains(out.String(), "has no consul-ecs-envoy.oci") {
		t.Errorf("exit code %d for an older release, want 0 and a warning: %s", code, &out)
	}
}
