package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Layout is a directory with one image, for one or more platforms.
type Layout struct {
	dir  string
	root descriptor
}

// OpenLayout reads the index of an OCI layout.
func OpenLayout(dir string) (*Layout, error) {
	index, err := readManifest(filepath.Join(dir, "index.json"))
	if err != nil {
		return nil, err
	}
	if len(index.Manifests) != 1 {
		return nil, fmt.Errorf("the OCI layout %s has %d images, but must have exactly one", dir, len(index.Manifests))
	}
	return &Layout{dir, index.Manifests[0]}, nil
}

func (l *Layout) path(d descriptor) string {
	return filepath.Join(l.dir, "blobs", "sha256", strings.TrimPrefix(d.Digest, "sha256:"))
}

func readManifest(file string) (*manifest, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var m manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if m.Config != nil {
		m.Layers = append(m.Layers, *m.Config)
	}
	for _, d := range slices.Concat(m.Manifests, m.Layers) {
		if !digestPattern.MatchString(d.Digest) {
			return nil, fmt.Errorf("%s: %q is not a SHA-256 digest", file, d.Digest)
		}
	}
	return &m, nil
}

// Push uploads an image to an existing repository. The registry verifies the digests.
func (c *Client) Push(ctx context.Context, l *Layout, repository, tag string) error {
	return c.pushManifest(ctx, l, repository, l.root, tag)
}

// pushManifest uploads what a manifest refers to, and then the manifest: the tag never names half an image.
func (c *Client) pushManifest(ctx context.Context, l *Layout, repository string, d descriptor, reference string) error {
	m, err := readManifest(l.path(d))
	if err != nil {
		return err
	}
	for _, platform := range m.Manifests {
		if err := c.pushManifest(ctx, l, repository, platform, platform.Digest); err != nil {
			return err
		}
	}
	base := c.url + "/v2/" + repository
	for _, blob := range m.Layers {
		if err := c.pushBlob(ctx, base, blob.Digest, l.path(blob)); err != nil {
			return err
		}
	}
	_, err = c.send(ctx, http.MethodPut, base+"/manifests/"+url.PathEscape(reference), d.MediaType, l.path(d))
	return err
}

func (c *Client) pushBlob(ctx context.Context, base, digest, file string) error {
	if _, err := c.send(ctx, http.MethodHead, base+"/blobs/"+digest, "", ""); err == nil {
		return nil
	}
	location, err := c.send(ctx, http.MethodPost, base+"/blobs/uploads/", "", "")
	if err == nil && location != nil {
		location, err = c.send(ctx, http.MethodPatch, location.String(), "application/octet-stream", file)
	}
	if err != nil {
		return err
	}
	if location == nil {
		return fmt.Errorf("the registry returned no location for the upload of %s", digest)
	}
	query := location.Query()
	query.Set("digest", digest)
	location.RawQuery = query.Encode()
	_, err = c.send(ctx, http.MethodPut, location.String(), "", "")
	return err
}

// send sends a request with the content of file, if any, and returns the Location of the response, if any.
func (c *Client) send(ctx context.Context, method, target, contentType, file string) (*url.URL, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, target, nil)
	if err != nil {
		return nil, err
	}
	if file != "" {
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		req.Body, req.ContentLength = f, info.Size()
		req.Header.Set("Content-Type", contentType)
	}
	if strings.HasPrefix(target, c.url+"/") {
		req.Header.Set("Authorization", string(c.authorization))
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode/100 != 2 {
		reason, _ := io.ReadAll(io.LimitReader(res.Body, 1024)) // the status is enough without it
		return nil, fmt.Errorf("%s %s: %s: %s", method, req.URL.Path, res.Status, reason)
	}
	location, _ := res.Location() // most responses have none
	return location, nil
}
