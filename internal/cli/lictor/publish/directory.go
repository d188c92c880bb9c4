package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/partial"

	"github.com/lictor/lictor/internal/cli/lictor/publish/images"
	"github.com/lictor/lictor/internal/lib/version"
)

// tagAnnotation has the tag of the release in a layout that -output wrote, or in the archive of build/dist.
const tagAnnotation = "lictor.tag"

// buildDirectory builds the images into dir, and prints their paths.
func buildDirectory(ctx context.Context, b *builder, dir string, out io.Writer) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("-output: %w", err)
	}
	built, err := b.build(ctx)
	if err != nil {
		return err
	}
	for _, image := range built.images {
		path := filepath.Join(dir, image.name+".oci")
		if err := images.WriteLayout(path, image.content.(v1.ImageIndex), map[string]string{tagAnnotation: built.tag}); err != nil {
			return fmt.Errorf("cannot write %s: %w", path, err)
		}
		b.progress.printf("Wrote %s, %s", image.name, image.digest)
		fmt.Fprintln(out, path)
	}
	b.progress.printf("\nTo push them with the tag %s, run: lictor publish %s", built.tag, dir)
	return nil
}

// readDirectory opens the images that -output or make dist wrote.
func readDirectory(dir string) (*release, error) {
	if _, err := os.Stat(filepath.Join(dir, "consul.oci")); errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s has no consul.oci: name the directory that has the images, or none to build them in a clone", dir)
	}
	var result release
	for _, name := range images.Names() {
		image, tag, err := readLayout(filepath.Join(dir, name+".oci"))
		if err != nil {
			return nil, fmt.Errorf("%w; in a clone, lictor publish without a directory builds the images", err)
		}
		if len(result.images) > 0 && tag != result.tag {
			return nil, fmt.Errorf("%s.oci and %s.oci in %s are from different builds", result.images[0].name, name, dir)
		}
		image.name = name
		result.images = append(result.images, image)
		result.tag = tag
	}

	label, err := versionLabel(result.images[0])
	if err != nil {
		return nil, fmt.Errorf("consul.oci in %s: %w", dir, err)
	}
	result.version = cmp.Or(label, version.Lictor)
	result.architectures, err = architecturesOf(result.images[0])
	return &result, err
}

// versionLabel returns the version that the first variant of an index names, or "".
func versionLabel(i image) (string, error) {
	index, ok := i.content.(v1.ImageIndex)
	if !ok {
		return "", nil
	}
	variants, err := partial.FindImages(index, func(v1.Descriptor) bool { return true })
	if err != nil || len(variants) == 0 {
		return "", err
	}
	config, err := variants[0].ConfigFile()
	if err != nil {
		return "", err
	}
	return config.Config.Labels["org.opencontainers.image.version"], nil
}

func architecturesOf(i image) (architectures []string, err error) {
	index, ok := i.content.(v1.ImageIndex)
	if !ok {
		return nil, nil
	}
	manifest, err := index.IndexManifest()
	if err != nil {
		return nil, fmt.Errorf("%s.oci: %w", i.name, err)
	}
	for _, variant := range manifest.Manifests {
		if variant.Platform != nil {
			architectures = append(architectures, variant.Platform.Architecture)
		}
	}
	return architectures, nil
}

func readLayout(dir string) (result image, tag string, err error) {
	index, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		return image{}, "", err
	}
	manifest, err := index.IndexManifest()
	if err != nil {
		return image{}, "", fmt.Errorf("%s: %w", dir, err)
	}
	if len(manifest.Manifests) != 1 {
		return image{}, "", fmt.Errorf("the OCI layout %s has %d images, but must have exactly one", dir, len(manifest.Manifests))
	}

	root := manifest.Manifests[0]
	result.digest = root.Digest.String()
	if root.MediaType.IsIndex() {
		result.content, err = index.ImageIndex(root.Digest)
	} else {
		result.content, err = index.Image(root.Digest)
	}
	if err != nil {
		return image{}, "", fmt.Errorf("%s: %v", dir, err) // not wrapped: a missing blob is not a missing layout
	}
	return result, root.Annotations[tagAnnotation], nil
}
