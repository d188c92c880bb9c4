package registry

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	dockerHub     = "registry-1.docker.io"
	maxDocument   = 4 << 20 // the size of manifests that registries must accept
	manifestTypes = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, " +
		"application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json"
)

// Config is what an image runs by default.
type Config struct{ Entrypoint, Cmd []string }

// ReadConfig reads the configuration of a Linux image from its registry, with the user's AWS or Docker credentials.
// architecture is a cpuArchitecture of ECS; the default is X86_64.
func ReadConfig(ctx context.Context, getenv func(string) string, image, architecture string) (Config, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	goarch, known := map[string]string{"": "amd64", "X86_64": "amd64", "ARM64": "arm64"}[strings.ToUpper(architecture)]
	if !known {
		return Config{}, fmt.Errorf("cannot read the image %s: cpuArchitecture %q is neither X86_64 nor ARM64", image, architecture)
	}
	ref, err := parseReference(image)
	if err != nil {
		return Config{}, err
	}
	r := reader{Client: Client{url: "https://" + ref.host}, reference: ref, getenv: getenv}
	if isLoopback(ref.host) { // as Docker permits
		r.url = "http://" + ref.host
	}
	config, err := r.config(ctx, platform{"linux", goarch})
	if err != nil {
		return Config{}, fmt.Errorf("cannot read the image %s: %w", image, err)
	}
	return config, nil
}

// reference is the name of an image. version is a tag or a digest.
type reference struct{ host, repository, version string }

var referencePattern = regexp.MustCompile(`^(?:(localhost|[\w-]+[.:][\w.:-]+)/)?` +
	`([a-z0-9][a-z0-9._-]*(?:/[a-z0-9][a-z0-9._-]*)*)(?::(\w[\w.-]*))?(?:@(sha256:[0-9a-f]{64}))?$`)

func parseReference(image string) (reference, error) {
	parts := referencePattern.FindStringSubmatch(image)
	if parts == nil {
		return reference{}, fmt.Errorf("%q is not an image name, such as registry.example.com/web:1.2", image)
	}
	ref := reference{canonicalHost(cmp.Or(parts[1], dockerHub)), parts[2], cmp.Or(parts[4], parts[3], "latest")}
	if ref.host == dockerHub && !strings.Contains(ref.repository, "/") {
		ref.repository = "library/" + ref.repository
	}
	return ref, nil
}

// canonicalHost returns the host of a registry that is given as a name or a URL.
func canonicalHost(server string) string {
	host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(server), "https://"), "http://"), "/")
	if host == "docker.io" || host == "index.docker.io" {
		return dockerHub
	}
	return host
}

func isLoopback(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	return name == "localhost" || net.ParseIP(name).IsLoopback()
}

// reader reads the documents of one image.
type reader struct {
	Client
	reference
	getenv func(string) string
}

func (r *reader) config(ctx context.Context, want platform) (Config, error) {
	var m manifest
	if err := r.read(ctx, "manifests", r.version, &m); err != nil {
		return Config{}, err
	}
	if len(m.Manifests) > 0 {
		i := slices.IndexFunc(m.Manifests, func(d descriptor) bool { return d.Platform == want })
		if i < 0 {
			return Config{}, fmt.Errorf("it has no variant for linux/%s: check runtimePlatform", want.Architecture)
		}
		if err := r.read(ctx, "manifests", m.Manifests[i].Digest, &m); err != nil {
			return Config{}, err
		}
	}
	if m.Config == nil {
		return Config{}, errors.New("its manifest has no configuration")
	}
	var image struct {
		platform
		Config Config
	}
	if err := r.read(ctx, "blobs", m.Config.Digest, &image); err != nil {
		return Config{}, err
	}
	if image.platform != want {
		return Config{}, fmt.Errorf("it is for %s/%s, not linux/%s: check runtimePlatform", image.OS, image.Architecture, want.Architecture)
	}
	return image.Config, nil
}

// read decodes a manifest or a blob. It authenticates if the registry requires that.
func (r *reader) read(ctx context.Context, kind, version string, into any) error {
	target := r.url + "/v2/" + r.repository + "/" + kind + "/" + url.PathEscape(version)
	body, challenge, err := r.get(ctx, target, manifestTypes)
	if challenge != "" && r.authorization == "" {
		if err := r.authenticate(ctx, challenge); err != nil {
			return err
		}
		body, _, err = r.get(ctx, target, manifestTypes)
	}
	if err != nil {
		return err
	}
	if digestPattern.MatchString(version) && version != fmt.Sprintf("sha256:%x", sha256.Sum256(body)) {
		return fmt.Errorf("the response does not match the digest %s", version)
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("GET %s: %w", target, err)
	}
	return nil
}

// get returns the body of a response, or an error and the registry's request for authentication, if any.
func (r *reader) get(ctx context.Context, target, accept string) (body []byte, challenge string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return nil, "", err
	}
	req.Header.Set("Accept", accept)
	if r.authorization != "" {
		req.Header.Set("Authorization", string(r.authorization)) // net/http drops it in a redirect to another domain
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer res.Body.Close()
	body, err = io.ReadAll(http.MaxBytesReader(nil, res.Body, maxDocument))
	switch {
	case res.StatusCode == http.StatusUnauthorized && res.Request.URL.Host == req.URL.Host:
		return nil, res.Header.Get("WWW-Authenticate"), fmt.Errorf("%s: check the name, and run docker login %s", res.Status, r.host)
	case res.StatusCode != http.StatusOK:
		return nil, "", fmt.Errorf("GET %s: %s: %.400q", req.URL.Path, res.Status, body)
	}
	return body, "", err
}
