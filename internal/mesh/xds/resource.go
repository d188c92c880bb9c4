// Package xds converts a proxycfg.Snapshot to the resources of Envoy's v3 API, for gateways with package xdsgateway.
// Conversion is deterministic: equal snapshots result in equal versions and, except in addRevocations, equal resources.
// Every message is checked with Envoy's validation rules.
package xds

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"

	accesslog "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	trace "github.com/envoyproxy/go-control-plane/envoy/config/trace/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/lictor/lictor/internal/lib/ownstack"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Type is the type URL of a resource.
type Type string

const urlPrefix = "type.googleapis.com/"

// The supported resource types.
const (
	Cluster  Type = urlPrefix + "envoy.config.cluster.v3.Cluster"
	Endpoint Type = urlPrefix + "envoy.config.endpoint.v3.ClusterLoadAssignment"
	Listener Type = urlPrefix + "envoy.config.listener.v3.Listener"
	Route    Type = urlPrefix + "envoy.config.route.v3.RouteConfiguration"
	Secret   Type = urlPrefix + "envoy.extensions.transport_sockets.tls.v3.Secret"
	Filter   Type = urlPrefix + "envoy.config.core.v3.TypedExtensionConfig"
)

// Types returns all types in the order of transmission.
func Types() []Type { return []Type{Secret, Cluster, Endpoint, Filter, Listener, Route} }

// Resource is an encoded resource. Version is a hash of Body.
type Resource struct {
	Name    string
	Version string
	Body    *anypb.Any
	// Element is the resource as an element of DeltaDiscoveryResponse.resources, for all proxies that share it.
	Element []byte
}

// Resources are all resources of a proxy, by type and name.
type Resources map[Type]map[string]Resource

func (all Resources) put(t Type, r Resource) {
	if all[t] == nil {
		all[t] = map[string]Resource{}
	}
	all[t][r.Name] = r
}

// message is a generated message with Envoy's validation rules.
type message interface {
	proto.Message
	ValidateAll() error
}

// Builder converts the snapshots of a proxy. If new settings are invalid, the last valid settings stay in effect.
type Builder struct {
	Version  Version // of Envoy
	Internal bool    // the proxy supports internal listeners
	// ForPeers prepares the public listener for peers while there are none, so that they come and go without a new listener.
	// A proxy requests it in its bootstrap.
	ForPeers bool
	// ForAudit prepares the public listener in the same way for counting requests in audit mode.
	ForAudit bool
	// RTOMax is true if the kernel of the proxy has the socket option TCP_RTO_MAX_MS.
	RTOMax bool
	// Wasm is the result of HasWasm.
	Wasm bool
	// Direct is the address of the local service when the proxy started; it may be invalid. See directCluster.
	Direct netip.AddrPort
	// DirectSource is the source address in the proxy's own direct cluster; it may be invalid.
	DirectSource netip.Addr
	// UnwritableLog is a file that the proxy cannot write. An access log with that path goes to stdout.
	UnwritableLog string
	// FailureLog is the result of HasFailureLog.
	FailureLog bool
	// Gateway adds the resources of all kinds of proxies except sidecars. It is xdsgateway.Build, which imports this package.
	Gateway func(*Part)
	// Cache shares resources with other proxies; nil disables that. With a Cache the Builder has to be closed.
	Cache *Cache

	refs              *refcache.Refs         // what the last Build has used of Cache
	commonOnly        bool                   // leave out the resources of the instance
	common            *commonResources       // of the last snapshot, the base for those of the next; may be nil
	instance          *instanceResources     // of the last Build with common resources; otherwise nil
	previous, current map[string]*cachedPart // parts by name
	local             map[string]catalog.Service
	exposed           map[string][]catalog.ExposePath
	upstreams         map[string]*proxycfg.Upstream
	custom            map[string]customConfig // by resource name
	customText        bool                    // there was custom configuration, valid or not
	rejected          map[string]string       // rejected custom configuration by part
	directState       directState             // see noteSource
	sourced           *sourcedClusters        // the last result of withLocalSource; may be nil
	onlyIPv4          []string                // see rejectedIPv6
}

// Part collects resources for a single snapshot. Its exported methods and the functions for Envoy's messages are what
// sidecars and package xdsgateway have in common.
type Part struct {
	*proxycfg.Snapshot
	parent        *Builder
	common        *catalog.Service // settings shared by all instances of the proxy
	Version       Version
	Config        envoyconfig.Settings
	expectPeers   bool                                   // see Builder.ForPeers
	withoutCustom bool                                   // without custom Envoy configuration
	logs          []*accesslog.AccessLog                 // for connections and requests
	logsUnmatched bool                                   // also log connections without a matching filter chain
	linked        *proxycfg.LinkedService                // the service represented by a terminating gateway; nil for a sidecar
	port          string                                 // a named port of the local service, see forPort; "" is the default port
	linkedName    string                                 // name of the linked service's cluster
	peer          *proxycfg.Peer                         // the cluster of the callers, see forPeer; nil for callers in the mesh
	Consumers     *anypb.Any                             // the RBAC rules of a mesh gateway's routes for peers; nil for other routes
	tracing       *manager.HttpConnectionManager_Tracing // of envoy_listener_tracing_json; may be nil
	collector     *envoyconfig.Collector                 // of otel_endpoint; may be nil
	jsonTracer    *trace.Tracing_Http                    // of envoy_tracing_json; may be nil
	out           Resources
	errs          []error
}

// Build returns the resources for s. Invalid parts keep the last valid state, or are left out, and are reported in the
// error; all other resources are complete.
func (m *Builder) Build(s *proxycfg.Snapshot) (Resources, error) {
	defer m.refs.Release() // last, so that unchanged parts stay in the cache
	m.refs = &refcache.Refs{}
	source := proxycfg.LocalSourceOf(&s.Proxy)
	m.noteSource(source)
	var err error
	out := m.buildShared(s)
	if out == nil {
		ownstack.Run(func() { out, err = m.build(s) })
	}
	return m.withLocalSource(m.withoutIPv6Loopback(out, m.onlyIPv4), &s.Proxy.Proxy, source), err
}

// Close releases the Builder's resources in the cache. A later Build shares nothing.
func (m *Builder) Close() {
	m.refs.Release()
	m.Cache = nil
}

// build is Build for a proxy that shares at most parts of its resources.
func (m *Builder) build(s *proxycfg.Snapshot) (Resources, error) {
	m.previous, m.current, m.custom = m.current, map[string]*cachedPart{}, map[string]customConfig{}
	b := m.newBuilder(s)
	switch {
	case s.Proxy.Kind == catalog.KindConnectProxy:
		b.sidecar()
	case m.Gateway != nil:
		m.Gateway(b)
	default:
		b.Warn(fmt.Errorf("cannot build a proxy of kind %q without Builder.Gateway", s.Proxy.Kind))
	}
	if err := b.addRevocations(); err != nil {
		b.errs = append(b.errs, fmt.Errorf("revocations: %w", err))
	}
	if err := b.addCollectorCluster(); err != nil {
		b.errs = append(b.errs, fmt.Errorf("otel_endpoint: %w", err))
	}
	return b.out, errors.Join(b.errs...) // not nil for other kinds: Envoy waits for a response, even without resources
}

// newBuilder returns a builder for s with the settings of the proxy.
func (m *Builder) newBuilder(s *proxycfg.Snapshot) *Part {
	b := (&Part{Snapshot: s, parent: m, common: anyInstance(&s.Proxy), Version: m.Version, expectPeers: m.ForPeers}).NewPart()
	var err error
	if b.Config, err = b.settings(s.Proxy.Proxy.Config); err != nil {
		b.errs = append(b.errs, fmt.Errorf("invalid proxy config: %w", err))
	}
	b.readLogging()
	b.readTracing()
	return b
}

// settings decodes a proxy's Config.
func (b *Part) settings(config map[string]any) (out envoyconfig.Settings, err error) {
	err = envoyconfig.Decode(config, &out)
	if b.withoutCustom {
		out.PublicListener, out.LocalCluster = "", ""
	}
	return out, err
}

// NewPart returns a builder for the same proxy, without resources.
func (b *Part) NewPart() *Part {
	own := *b
	own.out, own.errs = Resources{}, nil
	return &own
}

// buildPart adds the resources of a part for the new settings or, if invalid, for the last valid ones, and records the
// valid settings in worked. If both are invalid, custom Envoy configuration is left out, so that the service stays
// available.
func buildPart[S any](b *Part, name string, settings S, before, worked map[string]S, make func(*Part, S) error) {
	all := []S{settings}
	if last, known := before[name]; known {
		all = append(all, last)
	}
	var firstErr error
	for _, plain := range []bool{false, true} {
		for _, s := range all {
			own, err := b.NewPart(), ErrCustomRejected
			own.withoutCustom = plain
			text := customText(s)
			b.parent.customText = b.parent.customText || text != ""
			if plain || text == "" || b.parent.rejected[name] != text {
				err = make(own, s)
			}
			if err == nil {
				if text != "" && !plain {
					b.parent.recordCustom(customConfig{name, text}, own.out)
				}
				worked[name] = s
				b.merge(own.out, own.errs)
				return
			}
			if firstErr == nil {
				firstErr = err
				b.errs = append(b.errs, fmt.Errorf("%s: %w", name, err))
			}
		}
	}
}

// Warn adds an error to the result of Build. The resources stay valid.
func (b *Part) Warn(err error) { b.errs = append(b.errs, err) }

// Has reports whether a resource was added.
func (b *Part) Has(t Type, name string) bool {
	_, exists := b.out[t][name]
	return exists
}

// AddPart adds the resources and errors of a result of NewPart.
func (b *Part) AddPart(part *Part) { b.merge(part.out, part.errs) }

// merge adds the resources of a part. For equal names the first resource stays: two upstreams may share a cluster.
func (b *Part) merge(out Resources, errs []error) {
	b.errs = append(b.errs, errs...)
	for kind, byName := range out {
		for name, r := range byName {
			if _, exists := b.out[kind][name]; !exists {
				b.out.put(kind, r)
			}
		}
	}
}

// Add encodes a message as a resource.
func (b *Part) Add(t Type, name string, m message) error {
	if b.Version.Before(optionalRegexEngine) {
		if err := setRegexEngines(m); err != nil {
			return err
		}
	}
	body, err := Pack(m)
	if err != nil {
		return err
	}
	if body.TypeUrl != string(t) {
		return fmt.Errorf("the Envoy resource has type %s, expected %s", body.TypeUrl, t)
	}
	r, err := newResource(name, body)
	if err == nil {
		b.out.put(t, r)
	}
	return err
}

// listenerPrefix starts the version of each listener. 0.7.0 requires it: its servers replace the listeners of a proxy that reconnects
// with other versions, which closes their connections. See decision 0095.
const listenerPrefix = "2-3-"

func newResource(name string, body *anypb.Any) (Resource, error) {
	sum := sha256.Sum256(body.Value)
	r := Resource{Name: name, Version: hex.EncodeToString(sum[:]), Body: body}
	if Type(body.TypeUrl) == Listener {
		r.Version = listenerPrefix + r.Version
	}
	var err error
	r.Element, err = element(r)
	return r, err
}

// element returns r.Element. r.Body then uses the same memory.
func element(r Resource) ([]byte, error) {
	text, err := proto.Marshal(&discovery.DeltaDiscoveryResponse{Resources: []*discovery.Resource{{Name: r.Name, Version: r.Version, Resource: r.Body}}})
	if at := bytes.Index(text, r.Body.Value); err == nil && at >= 0 {
		r.Body.Value = text[at:][:len(r.Body.Value):len(r.Body.Value)]
	}
	return text, err
}

// Pack validates a message and encodes it deterministically.
func Pack(m message) (*anypb.Any, error) {
	if err := m.ValidateAll(); err != nil {
		return nil, err
	}
	body := &anypb.Any{}
	err := anypb.MarshalFrom(body, m, proto.MarshalOptions{Deterministic: true})
	return body, err
}
