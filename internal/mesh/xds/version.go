package xds

import (
	"fmt"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	envoytype "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Version is a release of Envoy. The zero value means the latest release.
type Version struct{ Major, Minor, Patch uint32 }

// Oldest is the oldest supported release of Envoy.
var Oldest = Version{Major: 1, Minor: 19}

// typedNames is the first release with subject name matchers by type. Older releases match names of any type.
var typedNames = Version{Major: 1, Minor: 24}

// listenerKeepalive is the first release with TCP keepalive for listeners. Older releases log a warning about the
// field.
var listenerKeepalive = Version{Major: 1, Minor: 37}

// optionalRegexEngine is the first release with a default regex engine. Older releases reject patterns without an
// engine.
var optionalRegexEngine = Version{Major: 1, Minor: 24}

// NewRouteFields is the first release without a total weight for clusters and with append actions for headers. Older
// releases need deprecated fields for both.
var NewRouteFields = Version{Major: 1, Minor: 25}

// sourcedMetadataVersion is the first release with SourcedMetadata in RBAC rules. Older releases need the deprecated field.
var sourcedMetadataVersion = Version{Major: 1, Minor: 34}

// ignoredUpgrades is the first release that can ignore upgrades to other protocols. Older releases log a warning about
// the field.
var ignoredUpgrades = Version{Major: 1, Minor: 34}

// additionalAddresses is the first release with several addresses for a listener.
var additionalAddresses = Version{Major: 1, Minor: 24}

// customMethods is the first release whose HTTP/1 parser can accept any method. Older releases get none of the options that
// keep requests unchanged.
var customMethods = Version{Major: 1, Minor: 28}

// RequestBufferLimit is the first release with a buffer limit for request bodies, separate from the limit of the
// connection.
var RequestBufferLimit = Version{Major: 1, Minor: 36}

// extractFunctions is the first release with the CEL functions re.capture and re.extract. Older releases reject unknown
// functions.
var extractFunctions = Version{Major: 1, Minor: 34}

// lateWasm is the first release known to survive a Wasm module that is loaded after its workers have started. Earlier ones crash on
// CPUs with memory protection keys: V8 allocates a key, to which existing threads have no access.
var lateWasm = Version{Major: 1, Minor: 38, Patch: 2}

// filterDiscovery is the first release that gets filter configurations from ECDS: the oldest release in the tests.
var filterDiscovery = Version{Major: 1, Minor: 36}

// ejectsOnlyHost is the first release that can eject one host whatever the maximum percentage.
var ejectsOnlyHost = Version{Major: 1, Minor: 31}

// errorMatcher is the oldest tested release whose outlier detection can match responses by their headers.
var errorMatcher = Version{Major: 1, Minor: 36}

// optionsWithoutSource is the oldest tested release that accepts socket options for a cluster without a source address.
var optionsWithoutSource = Version{Major: 1, Minor: 36}

// idleAfterConnect is the oldest tested release that starts the idle timeout of a connection once it is established. In 1.36 the
// timeout also ends the attempt to connect.
var idleAfterConnect = Version{Major: 1, Minor: 40}

// hashableState is the oldest release that was tested with the filter state envoy.hashable_string.
var hashableState = Version{Major: 1, Minor: 40}

// statsLogger is the oldest release that was tested with the access logger that updates counters.
var statsLogger = Version{Major: 1, Minor: 40}

// failureLog is the oldest release that was tested with the log of failing requests.
var failureLog = Version{Major: 1, Minor: 36}

// otelSamplers is the oldest tested version with the parent-based sampler of the OpenTelemetry tracer.
var otelSamplers = Version{Major: 1, Minor: 36}

// otelTracer is the first version whose OpenTelemetry tracer exports over both gRPC and HTTP.
var otelTracer = Version{Major: 1, Minor: 29}

// codecLimits is the oldest tested release with settings for the rate of HTTP/2 resets and for the size of one header.
var codecLimits = Version{Major: 1, Minor: 40}

// optionalSessionCache is the oldest tested release that can turn off its cache of TLS 1.2 sessions.
var optionalSessionCache = Version{Major: 1, Minor: 36}

// setRegexEngines sets the engine of every regular expression in a message.
func setRegexEngines(m message) error {
	return protorange.Range(m.ProtoReflect(), func(at protopath.Values) error {
		if part, ok := at.Index(-1).Value.Interface().(protoreflect.Message); ok {
			if r, ok := part.Interface().(*matcher.RegexMatcher); ok {
				//nolint:staticcheck // see optionalRegexEngine
				r.EngineType = &matcher.RegexMatcher_GoogleRe2{GoogleRe2: &matcher.RegexMatcher_GoogleRE2{}}
			}
		}
		return nil
	})
}

// Before reports whether v is older than o.
func (v Version) Before(o Version) bool {
	switch {
	case v == Version{}:
		return false
	case v.Major != o.Major:
		return v.Major < o.Major
	case v.Minor != o.Minor:
		return v.Minor < o.Minor
	}
	return v.Patch < o.Patch
}

// String returns the version as written by Envoy.
func (v Version) String() string { return fmt.Sprintf("%d.%d.%d", v.Major, v.Minor, v.Patch) }

// VersionOf returns the version reported by a node, or zero.
func VersionOf(n *core.Node) Version {
	var version *envoytype.SemanticVersion
	if version = n.GetUserAgentBuildVersion().GetVersion(); version == nil {
		return Version{}
	}
	return Version{Major: version.GetMajorNumber(), Minor: version.GetMinorNumber(), Patch: version.GetPatch()}
}
