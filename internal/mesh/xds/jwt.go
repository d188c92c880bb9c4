package xds

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	jwt "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	httprbac "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	filterJWT = "envoy.filters.http.jwt_authn"

	// Requirements for a request: a valid JWT of any provider, or none. In both cases the filter verifies all tokens,
	// and RBAC rules can use the claims of valid ones.
	jwtRequired, jwtOptional = "required", "optional"

	// systemCAs is the file with the public CAs in Envoy's images.
	systemCAs = "/etc/ssl/certs/ca-certificates.crt"
)

// AddJWTFilter adds the filter that verifies JWTs. The filter loads the providers separately, so that changes apply to
// the next request of an open connection.
func (b *Part) AddJWTFilter(c *HTTPFilters) {
	if !b.Version.Before(filterDiscovery) {
		c.Filters = append(c.Filters, &manager.HttpFilter{Name: b.Qualified(filterJWT), ConfigType: &manager.HttpFilter_ConfigDiscovery{
			ConfigDiscovery: &core.ExtensionConfigSource{ConfigSource: b.adsSource(), TypeUrls: []string{urlPrefix + "envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication"}},
		}})
	} else if len(b.JWTProviders) > 0 {
		c.Add(b.Qualified(filterJWT), b.jwtAuthentication())
	}
}

// AddJWTConfig adds the configuration for the filter of AddJWTFilter.
func (b *Part) AddJWTConfig() error {
	if b.Version.Before(filterDiscovery) {
		return nil
	}
	config, err := Pack(b.jwtAuthentication())
	if err != nil {
		return err
	}
	name := b.Qualified(filterJWT)
	return b.Add(Filter, name, &core.TypedExtensionConfig{Name: name, TypedConfig: config})
}

// jwtAuthentication verifies tokens of the providers named in intentions. For each verification Envoy first removes the
// provider's payload header from the request. So a provider with a payload header is verified once, and of providers
// with the same header only until the first valid token.
func (b *Part) jwtAuthentication() *jwt.JwtAuthentication {
	out := &jwt.JwtAuthentication{Providers: map[string]*jwt.JwtProvider{}, RequirementMap: map[string]*jwt.JwtRequirement{}}
	var any []*jwt.JwtRequirement
	var groups [][]*jwt.JwtRequirement
	headers := map[string]int{} // group index by header
	for _, name := range slices.Sorted(maps.Keys(b.JWTProviders)) {
		if err := envoyvalidate.Entry(&configentry.Entry{JWTProvider: b.JWTProviders[name]}); err != nil {
			b.errs = append(b.errs, fmt.Errorf("jwt-provider %q is invalid, and its tokens are rejected: %w", name, err))
			continue // Envoy would reject the listener
		}
		p := b.jwtProvider(name, b.JWTProviders[name])
		out.Providers[name] = p
		one := &jwt.JwtRequirement{RequiresType: &jwt.JwtRequirement_ProviderName{ProviderName: name}}
		any = append(any, one)
		header := strings.ToLower(p.ForwardPayloadHeader)
		at, shared := headers[header]
		if !shared {
			at, groups = len(groups), append(groups, nil)
		}
		if header != "" {
			headers[header] = at
		}
		groups[at] = append(groups[at], one)
	}
	var all []*jwt.JwtRequirement
	for _, g := range groups {
		all = append(all, anyOf(append(g, &jwt.JwtRequirement{RequiresType: &jwt.JwtRequirement_AllowMissingOrFailed{AllowMissingOrFailed: &emptypb.Empty{}}})...))
	}
	if len(all) == 0 {
		optional := &jwt.JwtRequirement{RequiresType: &jwt.JwtRequirement_AllowMissingOrFailed{AllowMissingOrFailed: &emptypb.Empty{}}}
		out.RequirementMap[jwtRequired], out.RequirementMap[jwtOptional] = optional, optional // without providers, RBAC rules deny all requests that need a token
		return out
	}
	required, optional := anyOf(any...), allOf(all)
	switch {
	case len(groups) == 1:
	case len(headers) == 0:
		required = allOf(append([]*jwt.JwtRequirement{required}, all...))
	default:
		required = optional // RBAC rules deny requests without a token
	}
	out.RequirementMap[jwtRequired], out.RequirementMap[jwtOptional] = required, optional
	return out
}

func anyOf(list ...*jwt.JwtRequirement) *jwt.JwtRequirement {
	if len(list) == 1 {
		return list[0]
	}
	return &jwt.JwtRequirement{RequiresType: &jwt.JwtRequirement_RequiresAny{RequiresAny: &jwt.JwtRequirementOrList{Requirements: list}}}
}

func allOf(list []*jwt.JwtRequirement) *jwt.JwtRequirement {
	if len(list) == 1 {
		return list[0]
	}
	return &jwt.JwtRequirement{RequiresType: &jwt.JwtRequirement_RequiresAll{RequiresAll: &jwt.JwtRequirementAndList{Requirements: list}}}
}

// jwtPayloadKey returns the metadata key for the claims of a provider's token.
func jwtPayloadKey(provider string) string { return "jwt_payload_" + provider }

func (b *Part) jwtProvider(name string, p *configentry.JWTProvider) *jwt.JwtProvider {
	out := &jwt.JwtProvider{
		Issuer: p.Issuer, Audiences: p.Audiences, PayloadInMetadata: jwtPayloadKey(name),
		ClockSkewSeconds: uint32(cmp.Or(p.ClockSkewSeconds, configentry.DefaultClockSkew)),
	}
	if p.JSONWebKeySet.Remote != nil {
		out.JwksSourceSpecifier = &jwt.JwtProvider_RemoteJwks{RemoteJwks: b.remoteJWKS(name, p.JSONWebKeySet.Remote)}
	} else {
		out.JwksSourceSpecifier = &jwt.JwtProvider_LocalJwks{LocalJwks: localJWKS(p.JSONWebKeySet.Local)}
	}
	for _, l := range p.Locations {
		switch {
		case l.Header != nil:
			out.FromHeaders = append(out.FromHeaders, &jwt.JwtHeader{Name: l.Header.Name, ValuePrefix: l.Header.ValuePrefix})
			out.Forward = l.Header.Forward
		case l.QueryParam != nil:
			out.FromParams = append(out.FromParams, l.QueryParam.Name)
		case l.Cookie != nil:
			out.FromCookies = append(out.FromCookies, l.Cookie.Name)
		}
	}
	if p.Forwarding != nil {
		out.ForwardPayloadHeader, out.PadForwardPayloadHeader = p.Forwarding.HeaderName, p.Forwarding.PadForwardPayloadHeader
	}
	if p.CacheConfig != nil && p.CacheConfig.Size > 0 {
		out.JwtCacheConfig = &jwt.JwtCacheConfig{JwtCacheSize: uint32(p.CacheConfig.Size)}
	}
	return out
}

// jwtPermission matches requests with a valid token as required by r.
func (b *Part) jwtPermission(r *configentry.JWTRequirement) *rbac.Permission {
	var any []*rbac.Permission
	for _, p := range r.Providers {
		names := []string{tenancy.Fold(p.Name)}
		if p.Name == tenancy.Wildcard {
			names = slices.Sorted(maps.Keys(b.JWTProviders))
		}
		for _, name := range names {
			good := &matcher.ValueMatcher{MatchPattern: &matcher.ValueMatcher_PresentMatch{PresentMatch: true}}
			all := []*rbac.Permission{b.metadataPermission(good, jwtPayloadKey(name))}
			for _, c := range p.VerifyClaims {
				text := &matcher.ValueMatcher{MatchPattern: &matcher.ValueMatcher_StringMatch{StringMatch: &matcher.StringMatcher{
					MatchPattern: &matcher.StringMatcher_Exact{Exact: c.Value},
				}}}
				listed := &matcher.ValueMatcher{MatchPattern: &matcher.ValueMatcher_ListMatch{ListMatch: &matcher.ListMatcher{
					MatchPattern: &matcher.ListMatcher_OneOf{OneOf: text},
				}}}
				at := append([]string{jwtPayloadKey(name)}, c.Path...)
				all = append(all, orRules([]*rbac.Permission{b.metadataPermission(text, at...), b.metadataPermission(listed, at...)}))
			}
			any = append(any, andRules(all))
		}
	}
	if len(any) == 0 {
		return notRule(AnyPermission())
	}
	return orRules(any)
}

// metadataPermission matches requests by a value in the metadata of the JWT filter.
func (b *Part) metadataPermission(value *matcher.ValueMatcher, at ...string) *rbac.Permission {
	m := &matcher.MetadataMatcher{Filter: filterJWT, Value: value}
	for _, key := range at {
		m.Path = append(m.Path, &matcher.MetadataMatcher_PathSegment{Segment: &matcher.MetadataMatcher_PathSegment_Key{Key: key}})
	}
	if b.Version.Before(sourcedMetadataVersion) {
		//nolint:staticcheck // see sourcedMetadataVersion
		return &rbac.Permission{Rule: &rbac.Permission_Metadata{Metadata: m}}
	}
	return &rbac.Permission{Rule: &rbac.Permission_SourcedMetadata{SourcedMetadata: &rbac.SourcedMetadata{MetadataMatcher: m}}}
}

// RequireJWT limits a route to requests with a valid token. A nil requirement changes nothing.
func (b *Part) RequireJWT(r *route.Route, need *configentry.JWTRequirement) error {
	if need == nil {
		return nil
	}
	verified, err := Pack(&jwt.PerRouteConfig{RequirementSpecifier: &jwt.PerRouteConfig_RequirementName{RequirementName: jwtRequired}})
	if err != nil {
		return err
	}
	anyPrincipal := &rbac.Principal{Identifier: &rbac.Principal_Any{Any: true}}
	decision, err := Pack(&httprbac.RBACPerRoute{Rbac: &httprbac.RBAC{Rules: &rbac.RBAC{Policies: map[string]*rbac.Policy{
		"token": {Permissions: []*rbac.Permission{b.jwtPermission(need)}, Principals: []*rbac.Principal{anyPrincipal}},
	}}}})
	r.TypedPerFilterConfig = map[string]*anypb.Any{filterJWT: verified, FilterHTTPRBAC: decision}
	return err
}

// jwtRequirementName returns the requirement for requests. If no intention allows requests without a token, the filter
// itself rejects such requests, with a precise error.
func (b *Part) jwtRequirementName() string {
	if b.DefaultAllow || b.Audit || intention.AllowWithoutJWT(b.Intentions) {
		return jwtOptional
	}
	return jwtRequired
}

func localJWKS(l *configentry.LocalJWKS) *core.DataSource {
	if l.Filename != "" {
		return &core.DataSource{Specifier: &core.DataSource_Filename{Filename: l.Filename}}
	}
	return inlineBase64(l.JWKS.Reveal())
}

// inlineBase64 decodes text, which was validated when the config entry was written.
func inlineBase64(text string) *core.DataSource {
	plain, _ := base64.StdEncoding.DecodeString(text)
	return inlineString(string(plain))
}

func (b *Part) remoteJWKS(provider string, r *configentry.RemoteJWKS) *jwt.RemoteJwks {
	out := &jwt.RemoteJwks{
		HttpUri: &core.HttpUri{
			Uri: r.URI, HttpUpstreamType: &core.HttpUri_Cluster{Cluster: jwksClusterName(provider)},
			Timeout: durationpb.New(milliseconds(r.RequestTimeoutMs, configentry.DefaultFetchTimeout)),
		},
		CacheDuration: durationpb.New(cmp.Or(r.CacheDuration, configentry.DefaultCacheDuration)),
	}
	if !r.FetchAsynchronously {
		// do not delay the listener, which is already running
		out.AsyncFetch = &jwt.JwksAsyncFetch{FastListener: !b.Version.Before(filterDiscovery)}
	}
	if p := r.RetryPolicy; p != nil {
		out.RetryPolicy = &core.RetryPolicy{NumRetries: wrapperspb.UInt32(uint32(p.NumRetries))}
		if b := p.RetryPolicyBackOff; b != nil {
			out.RetryPolicy.RetryBackOff = &core.BackoffStrategy{BaseInterval: durationpb.New(cmp.Or(b.BaseInterval, time.Second))}
			if b.MaxInterval > 0 {
				out.RetryPolicy.RetryBackOff.MaxInterval = durationpb.New(b.MaxInterval)
			}
		}
	}
	return out
}

func jwksClusterName(provider string) string { return "jwks~" + provider }

// AddJWKSClusters adds the clusters of remote JWKS servers.
func (b *Part) AddJWKSClusters() error {
	for name, p := range b.JWTProviders {
		if p.JSONWebKeySet.Remote == nil {
			continue
		}
		c, err := b.jwksCluster(name, p.JSONWebKeySet.Remote)
		if err == nil {
			err = b.Add(Cluster, c.Name, c)
		}
		if err != nil {
			return fmt.Errorf("jwt-provider %q: %w", name, err)
		}
	}
	return nil
}

func (b *Part) jwksCluster(provider string, r *configentry.RemoteJWKS) (*cluster.Cluster, error) {
	u, err := url.Parse(r.URI)
	if err != nil {
		return nil, err
	}
	port := map[string]int{"http": 80, "https": 443}[u.Scheme]
	if u.Port() != "" {
		if port, err = strconv.Atoi(u.Port()); err != nil {
			return nil, err
		}
	}
	settings := r.JWKSCluster
	if settings == nil {
		settings = &configentry.JWKSCluster{}
	}
	return b.externalCluster(jwksClusterName(provider), externalServer{
		host: u.Hostname(), port: port, tls: u.Scheme == "https", trustedCA: trustedCA(settings.TLSCertificates),
		connectTimeout: settings.ConnectTimeout, logicalDNS: settings.DiscoveryType == "LOGICAL_DNS",
	})
}

func trustedCA(t *configentry.JWKSTLSCertificate) *core.DataSource {
	if t == nil || t.TrustedCA == nil {
		return &core.DataSource{Specifier: &core.DataSource_Filename{Filename: systemCAs}}
	}
	switch ca := t.TrustedCA; {
	case ca.Filename != "":
		return &core.DataSource{Specifier: &core.DataSource_Filename{Filename: ca.Filename}}
	case ca.EnvironmentVariable != "":
		return &core.DataSource{Specifier: &core.DataSource_EnvironmentVariable{EnvironmentVariable: ca.EnvironmentVariable}}
	case ca.InlineString != "":
		return inlineString(ca.InlineString)
	default:
		return inlineBase64(ca.InlineBytes)
	}
}
