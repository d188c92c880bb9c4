package publish

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/lictor/lictor/internal/cli/lictor/publish/images"
	"github.com/lictor/lictor/internal/lib/containerimage"
	"github.com/lictor/lictor/internal/lib/version"
)

// The default sources, each an index with amd64 and arm64. docs/start/install.md lists them.
const (
	baseImage = "registry.k8s.io/build-image/distroless-iptables:v0.9.6" +
		"@sha256:33f27a340efd1f0a0341bd85755f1752af00b27debaf2f2876a3ef5dcc07f84a"
	busyboxImage = "docker.io/library/busybox:1.38.0-musl@sha256:80e38f9a1b39188b8bdb28879178edb322a4402b081a9aedda1924609decd6f6"
	curlImage    = "quay.io/curl/curl:8.22.0@sha256:58adaa4e8dca9c988bae2aba4ab3434a0bb2da16bbe3f92dec39ec7785166777"
	jqImage      = "ghcr.io/jqlang/jq:1.8.2@sha256:b9c68867e5766576263a222e91db3de422d802069c7af70440e667a95344e486"
)

// builder makes a release from a clone.
type builder struct {
	clone         *clone
	architectures []string
	sources       images.Sources
	progress      *progress
}

func (o *options) newBuilder(ctx context.Context, loadAWS containerimage.LoadAWS, progress *progress) (*builder, error) {
	architectures, err := parsePlatforms(o.platforms)
	if err != nil {
		return nil, err
	}
	b := &builder{architectures: architectures, progress: progress}
	for _, source := range []struct {
		field         **images.Source
		option, image string
	}{
		{&b.sources.Base, "-base-image", cmp.Or(o.base, baseImage)},
		{&b.sources.BusyBox, "-busybox-image", cmp.Or(o.busybox, busyboxImage)},
		{&b.sources.Curl, "-curl-image", cmp.Or(o.curl, curlImage)},
		{&b.sources.JQ, "-jq-image", cmp.Or(o.jq, jqImage)},
		{&b.sources.Envoy, "-envoy-image", cmp.Or(o.envoy, images.EnvoyImage)},
	} {
		if *source.field, err = newSource(ctx, source.option, source.image, loadAWS, progress); err != nil {
			return nil, err
		}
	}
	b.clone, err = openClone(ctx, progress)
	return b, err
}

// parsePlatforms returns the architectures in a fixed order, on which the digests depend.
func parsePlatforms(list string) ([]string, error) {
	spellings := map[string]string{"amd64": "amd64", "x86_64": "amd64", "arm64": "arm64", "arm64/v8": "arm64", "aarch64": "arm64"}
	var architectures []string
	for platform := range strings.SplitSeq(list, ",") {
		architecture := spellings[strings.TrimPrefix(strings.ToLower(strings.TrimSpace(platform)), "linux/")]
		if architecture == "" {
			return nil, fmt.Errorf("-platform %q is neither linux/amd64 nor linux/arm64", platform)
		}
		architectures = append(architectures, architecture)
	}
	slices.Sort(architectures)
	return slices.Compact(architectures), nil
}

func newSource(ctx context.Context, option, image string, loadAWS containerimage.LoadAWS, progress *progress) (*images.Source, error) {
	ref, err := containerimage.ParseReference(image)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", option, err)
	}
	short, _, pinned := strings.Cut(image, "@")
	open := func(architecture string) (v1.Image, error) {
		if !pinned {
			progress.warn(fmt.Sprintf("%s %s has no digest, so the same commit gives other images when that tag moves", option, image))
		}
		progress.printf("Reading %s for linux/%s", short, architecture)
		return containerimage.Read(ctx, ref, architecture, loadAWS)
	}
	return &images.Source{Name: fmt.Sprintf("%s (option %s)", short, option), Open: open}, nil
}

func (b *builder) build(ctx context.Context) (*release, error) {
	assembler := &images.Assembler{Warn: b.progress.warn}
	systems := map[string][]*images.System{}
	for _, architecture := range b.architectures {
		for _, name := range images.Names() {
			err := b.progress.during(nil, func() error {
				system, err := assembler.System(name, architecture, b.sources)
				systems[name] = append(systems[name], system)
				return err
			})
			if err != nil {
				return nil, err
			}
		}
	}

	dir, err := os.MkdirTemp("", "lictor-publish")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := b.clone.readRevision(ctx); err != nil {
		return nil, err
	}
	for _, architecture := range b.architectures {
		if err := b.clone.compile(ctx, architecture, filepath.Join(dir, architecture)); err != nil {
			return nil, err
		}
	}
	return b.assemble(assembler, systems, dir)
}

// assemble adds the programs in dir to the systems.
func (b *builder) assemble(assembler *images.Assembler, systems map[string][]*images.System, dir string) (*release, error) {
	read := func(program, architecture string) ([]byte, error) {
		if program != filepath.Base(entrypointFile) {
			return os.ReadFile(filepath.Join(dir, architecture, program))
		}
		script, err := os.ReadFile(filepath.Join(b.clone.dir, entrypointFile))
		return bytes.ReplaceAll(script, []byte("\r\n"), []byte("\n")), err
	}
	build := images.Build{Version: version.Lictor, Commit: b.clone.revision(), Time: b.clone.time, Read: read}

	result := release{version: version.Lictor, architectures: b.architectures}
	hash := sha256.New()
	for _, name := range images.Names() {
		b.progress.printf("Assembling %s", name)
		index, err := assembler.Index(systems[name], build)
		if err != nil {
			return nil, err
		}
		digest, err := index.Digest()
		if err != nil {
			return nil, err
		}
		result.images = append(result.images, image{name, digest.String(), index})
		fmt.Fprintln(hash, digest)
	}

	// The hash tells apart the images of one commit that have other bases, platforms or changes.
	parts := []string{version.Lictor, strings.ReplaceAll(build.Commit, "+", "-"), fmt.Sprintf("%x", hash.Sum(nil)[:4])}
	result.tag = strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "-")
	return &result, nil
}
