package importconsul

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func parse(t *testing.T, text string) (f fields) {
	t.Helper()
	if err := decoder(strings.NewReader(text)).Decode(&f); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestCheck(t *testing.T) {
	const secret, other = "3f1a52f6-5c4e-4b6e-9a53-000000000001", "3f1a52f6-5c4e-4b6e-9a53-000000000002"
	const management = `"Policies":[{"ID":"00000000-0000-0000-0000-000000000001"}]`
	p := &plan{from: settings{datacenter: "old"}, to: settings{datacenter: "new"}, secrets: map[string]knownToken{secret: {"a", true}}}
	p.names = map[acl.Resource][]string{acl.Service: {"web-1"}}
	for _, tc := range []struct {
		kind                kind
		content, stop, skip string
	}{
		{kindPolicy, `{"Rules":"key \"WRITE\" { policy = \"read\" }","Datacenters":["third"]}`, "", ""},
		{kindPolicy, `{"Rules":"{\"operator\": \"Write\"}"}`, `"Write" is not in lower case, so Consul can treat it as a denial`, ""},
		{kindPolicy, `{"Rules":"kye \"a\" { policy = \"deny\" }"}`, "unknown resource", ""},
		{kindPolicy, `{"Rules":"service_prefix \"Web\" { policy = \"write\" }"}`, `would also match "web-1"`, ""},
		{kindPolicy, `{"Rules":"service \"Web\" { policy = \"write\" } service \"WEB-1\" { policy = \"deny\" }"}`, "", ""},
		{kindPolicy, `{"Datacenters":["new"]}`, "limited to specific datacenters", ""},
		{kindRole, `{"NodeIdentities":[{"Datacenter":"old"}]}`, "limited to specific datacenters", ""},
		{kindToken, `{"SecretID":"<hidden>"}`, "hides this token's secret", ""},
		{kindToken, `{"SecretID":"root"}`, "", "not a UUID"},
		{kindToken, `{"SecretID":"` + secret + `"}`, "same secret", ""},
		{kindToken, `{"SecretID":"` + secret + `",` + management + `}`, "", "same secret"},
		{kindToken, `{"SecretID":"` + other + `","ExpirationTime":"2001-01-01T00:00:00Z"}`, "", "expires"},
		{kindEntry, `{"Kind":"api-gateway","Name":"a","TLS":{"Enabled":true}}`, "", "TLS.Enabled"},
		{kindEntry, `{"Kind":"api-gateway","Name":"a","TLS":{"Enabled":false},"ExtAuthz":{"Enabled":false}}`, "", ""},
		{kindEntry, `{"Kind":"api-gateway","Name":"a","ExtAuthz":{"Enabled":true}}`, "ExtAuthz", ""},
		{kindEntry, `{"Kind":"service-defaults","Name":"a","EnvoyExtensions":[{"Name":"builtin/ext-authz"}]}`, "EnvoyExtensions", ""},
		{kindEntry, `{"Kind":"service-defaults","Name":"a","EnvoyExtensions":[]}`, "", ""},
		{kindEntry, `{"Kind":"api-gateway","Name":"a","Listeners":[{"Default":{"JWT":{"Providers":[{"Name":"a"}]}}}]}`, "Default.JWT", ""},
		{kindEntry, `{"Kind":"http-route","Name":"a","Rules":[{"Filters":{"ExtAuthz":{"Enabled":true}}}]}`, "Filters.ExtAuthz", ""},
		{kindService, `{"Service":"a","Proxy":{"EnvoyExtensions":[{"Name":"builtin/ext-authz"}]}}`, "Proxy.EnvoyExtensions", ""},
		{kindEntry, `{"Kind":"service-intentions","Name":"a","Future":1}`, "Future", ""},
		{kindEntry, `{"Kind":"service-router","Name":"a","Future":1}`, "", "Future"},
		{kindEntry, `{"Kind":"rate-limit","Name":"a"}`, "", "rate-limit"},
	} {
		got := p.check(&object{ref: ref{tc.kind, tenancy.Default, "b"}}, prune(parse(t, tc.content)))
		if !strings.Contains(got.stop, tc.stop) || !strings.Contains(got.skip, tc.skip) || (got == verdict{}) != (tc.stop+tc.skip == "") {
			t.Errorf("check(%s) = %+v, want stop %q, skip %q", tc.content, got, tc.stop, tc.skip)
		}
	}
}

func TestDigest(t *testing.T) {
	for _, tc := range []struct {
		a, b  string
		equal bool
	}{
		{`{"A":1,"ModifyIndex":3,"Tags":[],"Proxy":{"Expose":{}}}`, `{"A":1,"SourceNS":"default","Port":0}`, true},
		{`{"Flags":18446744073709551615}`, `{"Flags":18446744073709551614}`, false},
		{`{"Subsets":{"all":{}}}`, `{}`, false},
		{`{"Meta":{"Hash":"a"}}`, `{"Meta":{"Hash":"b"}}`, false},
		{`{"Meta":{"a":""}}`, `{}`, false},
	} {
		if got := (ref{}).digestOf(prune(parse(t, tc.a))) == (ref{}).digestOf(prune(parse(t, tc.b))); got != tc.equal {
			t.Errorf("%s and %s: equal = %t, want %t", tc.a, tc.b, got, tc.equal)
		}
	}
}

func TestJournal_OtherSource(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state")
	j, err := openJournal(file, "a")
	if err != nil {
		t.Fatal(err)
	}
	j.file.save(&record{rows: map[digest]row{{2}: {Synced: digest{1}}}})
	if j, err = openJournal(file, "a"); err != nil || !j.file.written[digest{1}] {
		t.Errorf("openJournal() = %v, %v, want the saved digest", j, err)
	}
	if _, err := openJournal(file, "b"); err == nil {
		t.Error("openJournal() accepts the state of another cluster")
	}
	if err := os.Truncate(file, int64(len(j.file.header)+1)); err != nil {
		t.Fatal(err)
	}
	if _, err := openJournal(file, "a"); err == nil {
		t.Error("openJournal() accepts a truncated file")
	}
}
