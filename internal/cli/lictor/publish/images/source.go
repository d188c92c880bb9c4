package images

import (
	"fmt"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// EnvoyImage is the Envoy project's image. docs/start/install.md names its version.
const EnvoyImage = "docker.io/envoyproxy/envoy:distroless-v1.40.2@sha256:09ca6f2140a61ad8df11779a4a30d52b48433d444466328494f9188c9c35eded"

// Sources are the images that ours are made from. Base is the bottom of an image. BusyBox, Curl and JQ are read only if Base lacks
// their commands, and may be nil. Envoy is never taken from Base, since its version matters.
type Sources struct{ Base, BusyBox, Curl, JQ, Envoy *Source }

// Source is an image that is read once for each architecture.
type Source struct {
	// Name stands for the image in errors, with the option that replaces it.
	Name string
	Open func(architecture string) (v1.Image, error)

	contents map[string]*contents // by architecture
}

// contents are an image in memory.
type contents struct {
	layers []v1.Layer
	env    []string
	root   *filesystem
}

func (s *Source) read(architecture string) (*contents, error) {
	if cached := s.contents[architecture]; cached != nil {
		return cached, nil
	}
	image, err := s.Open(architecture)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", s.Name, err)
	}
	downloaded, err := download(image)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", s.Name, err)
	}
	if s.contents == nil {
		s.contents = map[string]*contents{}
	}
	s.contents[architecture] = downloaded
	return downloaded, nil
}

func download(image v1.Image) (*contents, error) {
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	layers, err := image.Layers()
	if err != nil {
		return nil, err
	}
	result := &contents{env: config.Config.Env}
	for _, layer := range layers {
		local, err := downloadLayer(layer)
		if err != nil {
			return nil, err
		}
		result.layers = append(result.layers, local)
	}

	local, err := mutate.AppendLayers(empty.Image, result.layers...)
	if err != nil {
		return nil, err
	}
	archive := mutate.Extract(local)
	defer archive.Close()
	result.root, err = readFilesystem(archive)
	return result, err
}

// downloadLayer keeps the bytes of a layer, so that it has the same digest in our images, and gives it a media type of OCI.
func downloadLayer(layer v1.Layer) (v1.Layer, error) {
	mediaType, err := layer.MediaType()
	if err != nil {
		return nil, err
	}
	if mediaType != types.OCILayerZStd {
		mediaType = types.OCILayer
	}
	reader, err := layer.Compressed()
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	compressed, err := io.ReadAll(reader) // which verifies the digest at the end
	if err != nil {
		return nil, err
	}
	return layerOf(compressed, mediaType)
}
