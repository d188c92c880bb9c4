package xds

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// Services stay reachable if an intention names any valid JWT provider.
func TestJWTProvider_AllValidEntries(t *testing.T) {
	remote := func(more string) string { return `"JSONWebKeySet":{"Remote":{` + more + `}}` }
	at := func(uri string) string { return remote(fmt.Sprintf(`"URI":%q`, uri)) }
	with := func(more string) string { return remote(`"URI":"https://okta.example/keys",` + more) }
	name := strings.Repeat("a", 60) + "."
	for _, text := range []string{
		at("https://okta.example"), at("https://okta.example:65535/keys"), at("https://okta.example:65536/keys"), at("https://okta.example:0/keys"), at("https://okta.example:/keys"), at("https://okta.example:99999999999999999999/keys"),
		at("https://[::1]:8443/keys"), at("http://10.0.0.1/keys"), at("https://" + strings.Repeat(name, 4) + "example/keys"), at("https://" + strings.Repeat(name, 5) + "example/keys"), at("https://[fe80::1%25eth0]/keys"),
		at("https://okta.example/" + strings.Repeat("k", 5000)), at("HTTPS://OKTA.example/keys"),
		with(`"CacheDuration":"2000000h"`), with(`"CacheDuration":"1ms"`), with(`"RequestTimeoutMs":2147483647`), with(`"RequestTimeoutMs":1`),
		with(`"RetryPolicy":{}`), with(`"RetryPolicy":{"NumRetries":2147483647,"RetryPolicyBackOff":{"BaseInterval":"2s"}}`), with(`"RetryPolicy":{"RetryPolicyBackOff":{"BaseInterval":"1ms","MaxInterval":"1ms"}}`),
		with(`"RetryPolicy":{"RetryPolicyBackOff":{"BaseInterval":"2000000h"}}`), with(`"JWKSCluster":{"ConnectTimeout":"2000000h"}`), with(`"JWKSCluster":{"DiscoveryType":"STATIC"}`),
		with(`"JWKSCluster":{"TLSCertificates":{"TrustedCA":{"InlineString":" "}}}`), with(`"JWKSCluster":{"TLSCertificates":{"TrustedCA":{"InlineBytes":"\n"}}}`),
		`"JSONWebKeySet":{"Local":{"JWKS":"\n"}}`, `"JSONWebKeySet":{"Local":{"JWKS":"e30="}}`, `"JSONWebKeySet":{"Local":{"Filename":"\u0000"}}`,
		at("https://x.example") + `,"Locations":[{"Header":{"Name":"a!b","ValuePrefix":"é "}}]`, at("https://x.example") + `,"Locations":[{"QueryParam":{"Name":"é "}},{"Cookie":{"Name":"a=b;"}}]`,
		at("https://x.example") + `,"Forwarding":{"HeaderName":"a!~b"}`, at("https://x.example") + `,"Audiences":[""],"Issuer":" ","ClockSkewSeconds":2147483647,"CacheConfig":{"Size":2147483647}`,
	} {
		e, err := configentry.DecodeJSON([]byte(`{"Kind":"jwt-provider","Name":"okta",` + text + `}`))
		if err == nil {
			err = errors.Join(e.Normalize(), envoyvalidate.Entry(e))
		}
		if err != nil {
			continue // rejected by validation
		}
		i := from("web", configentry.Allow, 9)
		i.JWT = &configentry.JWTRequirement{Providers: []configentry.RequiredJWT{{Name: "okta"}}}
		all, err := build(shop(configured("protocol", "http"), intended(intention.Enforced([]intention.Intention{i}, false)...), func(s *proxycfg.Snapshot) {
			s.JWTProviders = map[string]*configentry.JWTProvider{"okta": e.JWTProvider}
		}), Version{})
		if err != nil || len(all[Listener]) == 0 || len(all[Route]) == 0 {
			t.Errorf("%s: %v", text[:min(len(text), 120)], err)
		}
	}
}

// JWT providers also have IPv6 addresses, but most AWS networks have no IPv6 route.
func TestJWTProvider_PrefersIPv4(t *testing.T) {
	found := 0
	for _, c := range golden {
		all, err := build(c.snapshot, c.version)
		if err != nil {
			t.Fatal(err)
		}
		for name, r := range all[Cluster] {
			made := &cluster.Cluster{}
			if err := r.Body.UnmarshalTo(made); err != nil {
				t.Fatal(err)
			}
			if how := made.GetType(); how != cluster.Cluster_STRICT_DNS && how != cluster.Cluster_LOGICAL_DNS || made.LoadAssignment == nil {
				continue
			}
			if found++; made.DnsLookupFamily != cluster.Cluster_V4_PREFERRED {
				t.Errorf("%s: %s looks for %v", c.name, name, made.DnsLookupFamily)
			}
		}
	}
	if found < 2 {
		t.Errorf("%d clusters at a host's name", found)
	}
}

// Older releases stored keys rejected by Envoy, together with each listener for the provider.
func TestEnvoyJWTProvider_InvalidStoredKeys(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	with := func(text string) *configentry.JWTProvider {
		return &configentry.JWTProvider{JSONWebKeySet: &configentry.JSONWebKeySet{Local: &configentry.LocalJWKS{JWKS: logging.Secret(base64.StdEncoding.EncodeToString([]byte(text)))}}}
	}
	for name, providers := range map[string]map[string]*configentry.JWTProvider{
		"alone":   {"okta": with("a")},
		"another": {"okta": with(`{"keys":[]}`), "ours": with(`{"keys":[{"kty":"oct","k":"AyM1"}]}`)},
	} {
		i := from("web", configentry.Allow, 9)
		i.JWT = &configentry.JWTRequirement{Providers: []configentry.RequiredJWT{{Name: "okta"}}}
		all, err := build(shop(configured("protocol", "http"), intended(intention.Enforced([]intention.Intention{i}, false)...), func(s *proxycfg.Snapshot) { s.JWTProviders = providers }), Version{})
		if err == nil || !strings.Contains(err.Error(), `jwt-provider "okta" is invalid, and its tokens are rejected`) {
			t.Errorf("%s: %v", name, err)
		}
		if complaint := validationError(t, all); complaint != "" || len(all[Listener]) == 0 {
			t.Errorf("%s: %s", name, complaint)
		}
	}
}
