package caapi_test

import (
	"crypto/x509"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestCAConfig_ReadAndSet(t *testing.T) {
	w := apitest.NewWorld(t)
	first := w.MeshRoot()
	e := w.CaConfigs()
	c, m, err := e.Read(apitest.Ctx, w.Root, operation.Read{})
	if err != nil || c.Provider != "consul" || c.Config["LeafCertTTL"] != "72h" || len(c.Config) != 3 || c.ModifyIndex != 0 || m.Index != 1 {
		t.Fatalf("got %+v, %+v, %v", c, m, err)
	}
	c.Config["LeafCertTTL"], c.Config["test_state"] = "2h", map[string]any{"foo": "bar"}
	if err := e.Set(apitest.Ctx, w.Root, *c); err != nil {
		t.Fatal(err)
	}
	c, m, err = e.Read(apitest.Ctx, w.Root, operation.Read{})
	if err != nil || c.Config["LeafCertTTL"] != "2h" || c.State["foo"] != "bar" || c.ModifyIndex != m.Index || m.Index < 2 {
		t.Fatalf("got %+v, %+v, %v", c, m, err)
	}
	before := w.Raft.Index
	if err := e.Set(apitest.Ctx, w.Root, *c); err != nil {
		t.Errorf("what was read cannot be set: %v", err)
	}
	again, _, err := e.Read(apitest.Ctx, w.Root, operation.Read{})
	if err != nil || again.ModifyIndex != c.ModifyIndex || again.State["foo"] != "bar" || w.Raft.Index == before {
		t.Errorf("got %+v, %v", again, err)
	}
	if list := w.Roots(); list.ActiveRootID != first.ID || len(list.Roots) != 1 {
		t.Errorf("the root has changed: %+v", list)
	}
	again.State = map[string]string{"foo": "another"}
	apitest.WantError(t, e.Set(apitest.Ctx, w.Root, *again), errs.Invalid,
		"the State field is managed by the CA provider: omit it from the CA configuration")
}

// An invalid configuration returns 400 with Consul's text.
func TestCAConfig_Invalid(t *testing.T) {
	w := apitest.NewWorld(t)
	e := w.CaConfigs()
	apitest.WantError(t, e.Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "consul"}), errs.Unavailable,
		"the mesh CA has no root certificate yet")
	w.MeshRoot()
	apitest.WantError(t, e.Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "bogus"}), errs.Invalid, `could not initialize provider: unknown CA provider "bogus"`)
	apitest.WantError(t, e.Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "consul", Config: map[string]any{"LeafCertTTL": "1s"}}),
		errs.Invalid, "error configuring provider: leaf cert TTL must be greater or equal than 1h0m0s")
	e.Off = true
	apitest.WantError(t, e.Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "consul"}), errs.Invalid, "Connect must be enabled in order to use this endpoint")
}

func TestCVE_2020_28053_CAConfigNeedsOperatorWrite(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	w.RotateCA()
	e := w.CaConfigs()
	east := w.In("east", "default")
	for name, caller := range map[string]acl.Caller{
		"without a token":           w.Resolve(""),
		"who reads":                 w.Caller(tenancy.Default, `operator = "read" acl = "write" mesh = "write"`),
		"who writes in a partition": w.Caller(east, `acl = "write" mesh = "write"`),
		"who has other rights":      w.Caller(tenancy.Default, `node_prefix "" { policy = "write" } service_prefix "" { policy = "write" } keyring = "write"`),
	} {
		if _, _, err := e.Read(apitest.Ctx, caller, operation.Read{}); errs.KindOf(err) != errs.Denied {
			t.Errorf("%s: reads, %v", name, err)
		}
		if err := e.Set(apitest.Ctx, caller, caapi.CAConfig{Provider: "consul"}); errs.KindOf(err) != errs.Denied {
			t.Errorf("%s: writes, %v", name, err)
		}
	}
	c, _, err := e.Read(apitest.Ctx, w.Caller(tenancy.Default, `operator = "write"`), operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	if _, shown := c.Config["PrivateKey"]; shown {
		t.Error("the key is shown")
	}
}

func TestCAConfig_Rotation(t *testing.T) {
	w := apitest.NewWorld(t)
	first := w.MeshRoot()
	w.RotateCA()
	list := w.Roots()
	if len(list.Roots) != 2 || list.ActiveRootID == first.ID || list.TrustDomain != first.TrustDomain {
		t.Fatalf("got %+v", list)
	}
	second, old := list.Roots[0], list.Roots[1]
	if !second.Active || len(second.IntermediateCerts) != 1 || old.Active || old.ID != first.ID || !old.RotatedOutAt.Equal(w.Clock) {
		t.Errorf("got %+v\nand %+v", second, old)
	}
	if err := w.CaConfigs().Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "consul", ForceWithoutCrossSigning: true, Config: map[string]any{"PrivateKeyType": "rsa"}}); err != nil {
		t.Fatal(err)
	}
	list = w.Roots()
	if r := list.Roots[0]; len(list.Roots) != 3 || len(r.IntermediateCerts) > 0 || r.PrivateKeyType != "rsa" || r.PrivateKeyBits != 2048 {
		t.Errorf("got %+v", r)
	}
	c, _, err := w.CaConfigs().Read(apitest.Ctx, w.Root, operation.Read{})
	if err != nil || !c.ForceWithoutCrossSigning || c.Config["PrivateKeyType"] != "rsa" {
		t.Errorf("got %+v, %v", c, err)
	}
}

// Two operators change the CA concurrently: the second change applies to the result of the first.
func TestCAConfig_ConcurrentRotations(t *testing.T) {
	w := apitest.NewWorld(t)
	first := w.MeshRoot()
	once := false
	w.Raft.Before = func(cmd fsm.Command) {
		if _, ok := cmd.(fsm.CASet); ok && !once {
			once = true
			w.RotateCA()
		}
	}
	w.RotateCA()
	list := w.Roots()
	if len(list.Roots) != 3 || len(list.Roots[0].IntermediateCerts) != 2 {
		t.Errorf("got %+v", list)
	}
	if !slices.ContainsFunc(list.Roots, func(r caapi.CARoot) bool { return r.ID == first.ID && !r.Active }) {
		t.Error("the first root is lost")
	}
}

// Certificates of client agents include the intermediates up to older roots, and live as long as leaf certificates.
func TestAutoEncrypt_AfterRotation(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	w.RotateCA()
	a := apitest.Must(w.AutoEncrypts().Sign(apitest.Ctx, w.Root, w.SignRequest("n1")))(t)
	if n := strings.Count(a.Certificate, "BEGIN CERTIFICATE"); n != 2 || len(a.Mesh.Roots) != 2 {
		t.Errorf("%d certificates in the chain, roots %+v", n, a.Mesh)
	}
}

// Terraform compares the text in the response with the text in the configuration.
func TestCAConfig_ReturnedAsWritten(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	e := w.CaConfigs()
	written := map[string]any{"LeafCertTTL": "4h0m0s", "RotationPeriod": "2160h", "csr_max_per_second": 7.0}
	withKey := maps.Clone(written)
	withKey["private_key"] = ""
	if err := e.Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "consul", Config: withKey}); err != nil {
		t.Fatal(err)
	}
	c, _, err := e.Read(apitest.Ctx, w.Root, operation.Read{})
	if err != nil || !maps.Equal(c.Config, written) {
		t.Errorf("got %+v, %v, want %+v", c.Config, err, written)
	}
}

func TestCAConfig_ConstrainedRootCert(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	cert, key := testkit.PEM(t, testkit.Certificate(t, x509.Certificate{
		IsCA: true, BasicConstraintsValid: true, NotBefore: w.Clock.AddDate(-1, 0, 0), NotAfter: w.Clock.AddDate(1, 0, 0),
		URIs: []*url.URL{{Scheme: "spiffe", Host: w.MeshRoot().TrustDomain}}, PermittedDNSDomains: []string{"localhost", "consul"},
	}, nil))
	w.Set(tenancy.Default, `{"Kind": "service-defaults", "Name": "web", "Protocol": "http"}`)
	w.Set(tenancy.Default, `{"Kind": "ingress-gateway", "Name": "edge", "TLS": {"Enabled": true},
		"Listeners": [{"Port": 443, "Protocol": "http", "Services": [{"Name": "web", "Hosts": ["shop.example", "shop.example:443"]}]}]}`)
	config := caapi.CAConfig{Provider: "consul", Config: map[string]any{"RootCert": cert, "PrivateKey": key}}
	warnings, err := caapi.SetWithWarnings(w.CaConfigs(), apitest.Ctx, w.Root, config)
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "shop.example") {
		t.Errorf("Set() = %q, %v; want a warning about the gateway's host", warnings, err)
	}
}
