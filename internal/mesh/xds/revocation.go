package xds

import (
	"crypto/rand"
	"crypto/sha256"
	_ "embed"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	netwasm "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/wasm/v3"
	wasm "github.com/envoyproxy/go-control-plane/envoy/extensions/wasm/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
)

// Of Envoy's filters only a Wasm module can close a connection when the configuration changes. See decision 110.
const (
	filterRevocations = "lictor.revocations"
	wasmRuntime       = "envoy.wasm.runtime.v8"
)

//go:generate wat2wasm revocation.wat
//go:embed revocation.wasm
var revocationModule []byte

// HasWasm reports whether a proxy can run the filter for revocations.
func HasWasm(n *core.Node) bool {
	return !VersionOf(n).Before(lateWasm) &&
		slices.ContainsFunc(n.GetExtensions(), func(e *core.Extension) bool { return e.Name == wasmRuntime && !e.Disabled })
}

// EnforcesRevocations reports whether a proxy of a kind accepts no connection with a revoked leaf.
func (m *Builder) EnforcesRevocations(kind catalog.Kind) bool {
	return !acceptsLeaves(kind) || m.Wasm
}

// acceptsLeaves reports whether a kind of proxy ends the TLS connections of callers in this cluster.
func acceptsLeaves(kind catalog.Kind) bool {
	return kind == catalog.KindConnectProxy || kind == catalog.KindTerminatingGateway
}

// addRevocationFilter adds the filter to a chain with mutual TLS. It is there before any revocation, since it has to know the
// connections that are open by then.
func (b *Part) addRevocationFilter(chain *listener.FilterChain) {
	if !b.parent.Wasm || b.peer != nil {
		return
	}
	source := &core.ExtensionConfigSource{
		ConfigSource: b.adsSource(), TypeUrls: []string{urlPrefix + "envoy.extensions.filters.network.wasm.v3.Wasm"},
	}
	filter := &listener.Filter{Name: filterRevocations, ConfigType: &listener.Filter_ConfigDiscovery{ConfigDiscovery: source}}
	chain.Filters = append([]*listener.Filter{filter}, chain.Filters...)
}

// addRevocations adds the configuration of the filter.
func (b *Part) addRevocations() error {
	if !b.parent.Wasm || !acceptsLeaves(b.Proxy.Kind) {
		return nil
	}
	return b.cached(filterRevocations, proxycfg.Snapshot{Revocations: b.Revocations}, func(b *Part) error {
		table := revocationTable(b.Revocations)
		// Envoy does not pass a configuration to the module again while a connection from its time is open, although another has
		// replaced it. Random bytes, less than a row, make each one new. They are not part of the version.
		body, err := revocationConfig(append(table, rand.Text()[:15]...))
		if err != nil {
			return err
		}
		r := Resource{Name: filterRevocations, Version: fmt.Sprintf("%x", sha256.Sum256(table)), Body: body}
		r.Element, err = element(r)
		b.out.put(Filter, r)
		return err
	})
}

// revocationTable returns the rows that revocation.wat describes.
func revocationTable(r *ca.Revocations) (table []byte) {
	if r == nil {
		return nil
	}
	rows := maps.Collect(maps.All(r.Services))
	for _, task := range r.Tasks {
		rows[task] = math.MaxUint64
	}
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		table = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(table, key), rows[key])
	}
	return table
}

func revocationConfig(table []byte) (*anypb.Any, error) {
	value, err := anypb.New(wrapperspb.Bytes(table))
	if err != nil {
		return nil, err
	}
	code := &core.DataSource{Specifier: &core.DataSource_InlineBytes{InlineBytes: revocationModule}}
	vm := &wasm.VmConfig{Runtime: wasmRuntime, Code: &core.AsyncDataSource{Specifier: &core.AsyncDataSource_Local{Local: code}}}
	config, err := Pack(&netwasm.Wasm{Config: &wasm.PluginConfig{
		Name: filterRevocations, Configuration: value, Vm: &wasm.PluginConfig_VmConfig{VmConfig: vm},
	}})
	if err != nil {
		return nil, err
	}
	return Pack(&core.TypedExtensionConfig{Name: filterRevocations, TypedConfig: config})
}

// setGeneration changes the cluster of an upstream once a revoked leaf is renewed. Envoy then finishes the requests on its pooled
// connections and opens new ones, which it does not do for a new secret.
func (b *Part) setGeneration(c *cluster.Cluster) {
	if b.Generation == 0 {
		return
	}
	if c.Metadata == nil {
		c.Metadata = &core.Metadata{}
	}
	c.Metadata.FilterMetadata = maps.Collect(maps.All(c.Metadata.FilterMetadata))
	c.Metadata.FilterMetadata[filterRevocations] = &structpb.Struct{
		Fields: map[string]*structpb.Value{"generation": structpb.NewNumberValue(float64(b.Generation))},
	}
}
