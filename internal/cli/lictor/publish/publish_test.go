package publish

import (
	"bytes"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/lictor/lictor/internal/cli/lictor/publish/images"
	"github.com/lictor/lictor/internal/cli/lictor/publish/images/imagetest"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/containerimage"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/test/support/mfaaccount"
	"github.com/lictor/lictor/test/support/tier"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// publish runs the command, and checks its exit code and that standard error has a text.
func publish(t *testing.T, wantCode int, wantStderr string, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, messages bytes.Buffer
	code := command.Run(t.Context(), &command.Env{Out: &out, Err: &messages, Getenv: os.Getenv}, Command(), args)
	if code != wantCode || !strings.Contains(messages.String(), wantStderr) {
		t.Fatalf("publish %q exited with %d, want %d and %q:\n%s%s", args, code, wantCode, wantStderr, &messages, &out)
	}
	return out.String(), messages.String()
}

func lastTag(stdout string) string {
	return strings.TrimSpace(stdout[strings.LastIndex(stdout, ":")+1:])
}

func startRegistry(t *testing.T) string {
	server := httptest.NewServer(newRegistry())
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func indexOf(t *testing.T, architecture string, files imagetest.Files) v1.ImageIndex {
	return mutate.AppendManifests(empty.Index, mutate.IndexAddendum{
		Add:        imagetest.Image(t, architecture, files),
		Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: architecture}},
	})
}

// standIns serves the sources, and returns the options for them. Each further architecture would compile Go's runtime again.
func standIns(t *testing.T) []string {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	client := containerimage.NewClient(t.Context(), startRegistry(t), nil)
	args := []string{"-platform=linux/amd64"}
	for name, files := range imagetest.Public("amd64") {
		check(t, client.Push(t.Context(), name, "1", indexOf(t, "amd64", files)))
		digest, err := client.Digest(t.Context(), name, "1")
		check(t, err)
		args = append(args, "-"+name+"-image="+client.Host()+"/"+name+":1@"+digest)
	}
	return slices.Clip(args)
}

func write(t *testing.T, name, content string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(name), 0o700))
	check(t, os.WriteFile(name, []byte(content), 0o600))
}

func git(t *testing.T, args ...string) {
	t.Helper()
	author := []string{"-c", "user.name=A", "-c", "user.email=a@example.com"}
	if out, err := exec.Command("git", append(author, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("git %q: %v\n%s", args, err, out)
	}
}

// enterClone makes the working directory a repository whose programs do nothing.
func enterClone(t *testing.T) {
	attributes, err := os.ReadFile("../../../../.gitattributes")
	check(t, err)
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Setenv("GOTOOLCHAIN", "local")
	t.Chdir(t.TempDir())
	write(t, ".gitattributes", string(attributes))
	write(t, "go.mod", "module "+module+"\n\ngo 1.26\n")
	write(t, versionFile, "package version\n\nconst (\n\tLictor = \""+version.Lictor+"\"\n)\n")
	write(t, entrypointFile, "#!/bin/sh\n")
	for _, program := range programs {
		write(t, program+"/main.go", "package main\n\nimport _ \"embed\"\n\n//go:embed text\nvar text string\n\nfunc main() { print(text) }\n")
		write(t, program+"/text", "a line\n")
	}
	git(t, "init", "--quiet")
	git(t, "add", ".")
	git(t, "commit", "--quiet", "--message=first")
}

func TestPublish_RepositoryOfOtherImages(t *testing.T) {
	tier.In(t, "ci:long")
	startECR(t).repositories["consul"] = true
	args := standIns(t)
	enterClone(t)

	_, stderr := publish(t, 0, "-var image_prefix=mesh/", append(args, "-prefix=mesh/")...)
	if strings.Contains(stderr, "Warning") {
		t.Errorf("publish with a prefix reported %q, want no warning", stderr)
	}
	publish(t, 0, "the repository consul exists", args...)
}

func TestPublish_TagsNeverMove(t *testing.T) {
	tier.In(t, "ci:long")
	ecr := startECR(t)
	args := standIns(t)
	enterClone(t)
	release := "consul:" + version.Lictor

	stdout, stderr := publish(t, 0, "also have the tag "+version.Lictor, args...)
	first := lastTag(stdout)
	if !regexp.MustCompile(`^[\d.]+-[0-9a-f]{12}-[0-9a-f]{8}$`).MatchString(first) || strings.Count(stdout, ":"+first+"\n") != 4 {
		t.Errorf("publish printed %q, want four images with VERSION-COMMIT-HASH", stdout)
	}
	if !strings.Contains(stderr, "-var release="+first) || strings.Contains(stderr, "Warning") {
		t.Errorf("publish reported %q, want the variable for Terraform, and no warning", stderr)
	}
	running := ecr.digest(release)
	if running == "" || running != ecr.digest("consul:"+first) {
		t.Errorf("%s is %q, want the digest of %s", release, running, first)
	}

	git(t, "commit", "--quiet", "--allow-empty", "--message=second")
	stdout, _ = publish(t, 0, "stays with earlier images", args...)
	second := lastTag(stdout)
	publish(t, 1, "the tag "+version.Lictor+" is taken", append(args, "-tag="+version.Lictor)...)
	if second == first || ecr.digest("consul:"+second) == running || ecr.digest(release) != running {
		t.Errorf("the next commit has the tag %s, and %s is %s, want a new tag and %s", second, release, ecr.digest(release), running)
	}

	ecr.makeImmutable()
	uploads := ecr.uploadedBlobs()
	if again, _ := publish(t, 0, "", args...); again != stdout || ecr.uploadedBlobs() != uploads {
		t.Errorf("a second run printed %q after %d uploads, want %q after none", again, ecr.uploadedBlobs()-uploads, stdout)
	}
}

func TestPublish_SameCommitSameDigests(t *testing.T) {
	tier.In(t, "ci:long")
	registry := "-registry=" + startRegistry(t) + "/acme"
	args := standIns(t)
	enterClone(t)
	want, _ := publish(t, 0, "", append(args, registry)...)
	if !strings.Contains(want, "/acme/consul-ecs:") {
		t.Errorf("publish printed %q, want images under acme", want)
	}

	// Somebody else has a shallow clone with other line ends and more files, other settings, and a mirror of the sources.
	origin, err := os.Getwd()
	check(t, err)
	t.Chdir(t.TempDir())
	git(t, "clone", "--quiet", "--depth=1", "--config=core.autocrlf=true", "file://"+origin, ".")
	write(t, "deploy/terraform.tfstate", "{}")
	write(t, "cmd/lictor/.DS_Store", "")
	write(t, "go.work", "go 1.26\n\nuse ./missing\n")
	write(t, "goenv", "GOEXPERIMENT=fieldtrack\n")
	goenv, err := filepath.Abs("goenv")
	check(t, err)
	for name, value := range map[string]string{"GOENV": goenv, "GOFLAGS": "-tags=x", "GOAMD64": "v3", "GOOS": "darwin", "TZ": "Asia/Tokyo"} {
		t.Setenv(name, value)
	}
	t.Chdir("deploy")
	args = standIns(t)
	publish(t, 0, "with the tag "+lastTag(want), append(args, "-output=images")...)
	if got, _ := publish(t, 0, "", registry, "images"); got != want {
		t.Errorf("publish of the directory printed %q, want %q", got, want)
	}
}

func TestPublish_SourceIsNotTheCommit(t *testing.T) {
	tier.In(t, "ci:long")
	args := append(standIns(t), "-registry="+startRegistry(t))
	enterClone(t)
	write(t, "cmd/lictor/text", "edited\n")
	write(t, "cmd/lictor/new.go", "package main\n")
	write(t, "go.mod", "module "+module+"\n\ngo 1.26\n\ntoolchain go1.99.0\n")
	stdout, stderr := publish(t, 0, "files have changed: cmd/lictor/text, go.mod, cmd/lictor/new.go", args...)
	if !strings.Contains(lastTag(stdout), "-changed-") || !strings.Contains(stderr, "instead of go1.99.0 from go.mod") {
		t.Errorf("publish printed %q and %q, want a tag with changed, and a warning about the toolchain", stdout, stderr)
	}

	check(t, os.RemoveAll(".git"))
	publish(t, 0, "the images name no commit", args...)
	write(t, "cmd/lictor/new.go", "package main\n\nvar _ = missing\n")
	publish(t, 1, "undefined: missing", args...)
}

func TestPublish_InvalidInput(t *testing.T) {
	ecr := startECR(t)
	args := standIns(t)
	enterClone(t)
	for arg, want := range map[string]string{
		"-platform=windows/amd64":             "neither linux/amd64 nor linux/arm64",
		"-platform=arm64":                     "(option -base-image): it has no variant for linux/arm64",
		"-tag=a/b":                            "-tag \"a/b\" must be",
		"-prefix=Mesh/":                       "in lower case",
		"-registry=acme":                      "is not a host",
		"-registry=":                          "-registry is empty",
		"-registry=" + ecr.host:               "run docker login",
		"-jq-image=${JQ}":                     "-jq-image: \"${JQ}\" is not an image name",
		"-envoy-image=" + ecr.host + "/envoy": "(option -envoy-image)",
		"dist":                                "are already built",
	} {
		if _, stderr := publish(t, 1, want, append(args, arg)...); strings.Contains(stderr, "Compiling") {
			t.Errorf("publish %s failed only after compiling", arg)
		}
	}
	publish(t, 1, "pushes nothing", append(args, "-output=images", "-tag=1")...)
	t.Chdir(t.TempDir())
	publish(t, 1, "not in a clone", args...)
	publish(t, 1, "dist/consul.oci has no consul.oci: name the directory", "dist/consul.oci")
	if ecr.uploadedBlobs() > 0 {
		t.Errorf("%d blobs were uploaded, want none", ecr.uploadedBlobs())
	}
}

func TestPublish_Dist(t *testing.T) {
	ecr := startECR(t)
	dir := t.TempDir()
	writeDist := func(content string) {
		for _, name := range images.Names() {
			check(t, images.WriteLayout(filepath.Join(dir, name+".oci"), indexOf(t, "amd64", imagetest.Files{name: content}), nil))
		}
	}
	writeDist("first")
	for range 2 {
		stdout, _ := publish(t, 0, `consul_image="`+ecr.host+"/consul:v1", "-region=us-west-2", "-tag=v1", dir)
		if ecr.digest("consul-ecs:v1") == "" || ecr.uploadedBlobs() != 8 || !strings.HasSuffix(stdout, ecr.host+"/consul-ecs-envoy:v1\n") {
			t.Fatalf("publish printed %q after %d uploads, want four images after 8", stdout, ecr.uploadedBlobs())
		}
	}

	first := ecr.digest("consul:v1")
	writeDist("second")
	publish(t, 1, "the tag v1 is taken", "-tag=v1", dir)
	if ecr.digest("consul:v1") != first {
		t.Error("consul:v1 has moved to other images")
	}

	publish(t, 0, "Warning: -prefix mesh gives names such as meshconsul", "-prefix=mesh", dir)
	publish(t, 0, "only for linux/amd64", dir)
	publish(t, 0, "Created the repository mesh/lictor", "-prefix=mesh/", dir)

	check(t, os.RemoveAll(filepath.Join(dir, images.Envoy+".oci")))
	publish(t, 1, "consul-ecs-envoy.oci", dir)
}

// writeRelease writes images of a version, with their tag as -output and build/dist record it.
func writeRelease(t *testing.T, release, tag, content string) string {
	t.Helper()
	dir := t.TempDir()
	config := v1.Config{Labels: map[string]string{"org.opencontainers.image.version": release}}
	for _, name := range images.Names() {
		image, err := mutate.Config(imagetest.Image(t, "amd64", imagetest.Files{name: content}), config)
		check(t, err)
		index := mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: image})
		check(t, images.WriteLayout(filepath.Join(dir, name+".oci"), index, map[string]string{tagAnnotation: tag}))
	}
	return dir
}

func TestPublish_DownloadedRelease(t *testing.T) {
	ecr := startECR(t)
	ecr.makeImmutable()
	ecr.repositories["consul"] = true
	t.Chdir(t.TempDir())
	t.Setenv("PATH", "")

	dir := writeRelease(t, version.Lictor, version.Lictor, "first")
	publish(t, 0, "the repository consul exists", dir)
	publish(t, 0, "/consul:"+version.Lictor, dir)
	publish(t, 1, "is taken", writeRelease(t, version.Lictor, version.Lictor, "second"))
}

func TestPublish_ImagesOfAnotherVersion(t *testing.T) {
	ecr := startECR(t)
	fork := version.Lictor + "-acme.1"
	for release, tag := range map[string]string{fork: fork, "99.0.0": "99.0.0", "0.5.0": "0.5.0-0123456789ab-01234567"} {
		publish(t, 0, "/consul:"+tag, writeRelease(t, release, tag, "content"))
		if ecr.digest("consul:"+release) == "" {
			t.Errorf("consul:%s is missing, want the images of %s", release, tag)
		}
	}
	if got := ecr.digest("consul:" + version.Lictor); got != "" {
		t.Errorf("consul:%s is %s, want no image of another version", version.Lictor, got)
	}
}

func TestPublish_ProfileWithMFA(t *testing.T) {
	ecr := startECR(t)
	account := mfaaccount.Start(t)
	t.Setenv("AWS_ENDPOINT_URL", "http://"+ecr.host)
	t.Setenv("AWS_ENDPOINT_URL_STS", account.URL())
	dir := t.TempDir()
	for _, name := range images.Names() {
		check(t, images.WriteLayout(filepath.Join(dir, name+".oci"), indexOf(t, "amd64", imagetest.Files{name: name}), nil))
	}
	publish(t, 1, "needs an MFA code, and there is no terminal", "-profile=mfa", dir)

	var out bytes.Buffer
	env := &command.Env{In: strings.NewReader(account.NextCode()), Out: &out, Err: &out, Getenv: os.Getenv}
	if code := command.Run(t.Context(), env, Command(), []string{"-profile=mfa", "-tag=v1", dir}); code != 0 || ecr.digest("consul:v1") == "" {
		t.Fatalf("publish with a code exited with %d, want the images in ECR:\n%s", code, &out)
	}
	t.Setenv("AWS_PROFILE", "mfa")
	publish(t, 0, "consul:v2", "-tag=v2", dir)
}

func TestPublish_VersionTagNeedsAMD64(t *testing.T) {
	ecr := startECR(t)
	dir := t.TempDir()
	for _, name := range images.Names() {
		index := indexOf(t, "arm64", imagetest.Files{name: "content"})
		check(t, images.WriteLayout(filepath.Join(dir, name+".oci"), index, map[string]string{tagAnnotation: "built"}))
	}
	publish(t, 0, "Warning: the images are not for linux/amd64", dir)
	if ecr.digest("consul:built") == "" || ecr.digest("consul:"+version.Lictor) != "" {
		t.Errorf("consul:%s is %q, want only the tag of the build", version.Lictor, ecr.digest("consul:"+version.Lictor))
	}
}
