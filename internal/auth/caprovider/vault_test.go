package caprovider

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/realvault"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func method(kind string, params object) object {
	return object{"AuthMethod": object{"Type": kind, "Params": params}}
}

// secretFile writes a file into a directory that settings may read.
func secretFile(t *testing.T, content any) string {
	dir, before := t.TempDir()+"/", secretDirs
	secretDirs = append(slices.Clone(secretDirs), dir)
	t.Cleanup(func() { secretDirs = before })
	if err := os.WriteFile(dir+"file", fmt.Appendln(nil, content), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir + "file"
}

func TestVault_Real(t *testing.T) {
	tier.In(t, "ci:long")
	v := realvault.Start(t)
	t.Setenv("VAULT_ADDR", v.Address+"/")
	with := func(more object) trial {
		settings := object{"Address": v.Address, "CAFile": v.CAFile, "RootPKIPath": "/pki/"}
		maps.Copy(settings, more)
		return try(t, ca.VaultProvider, settings)
	}
	newToken := func(pairs ...any) any {
		return v.Write("auth/token/create", append([]any{"policies", []string{"mesh"}}, pairs...)...)["client_token"]
	}
	token := newToken("period", "1h")

	t.Run("tokens", func(t *testing.T) {
		result := with(object{"Token": token, "IntermediatePKIPath": "int"}).succeeds(t, "IntermediatePKIPath")
		next, err := result.provider.(ca.Maintainer).Maintain(t.Context())
		if renewed := v.Write("auth/token/lookup", "token", token)["last_renewal"]; err != nil || next != 30*time.Minute || renewed == nil {
			t.Errorf("Maintain() = %s, %v with the last renewal at %v, want 30m and a renewal", next, err, renewed)
		}
		short := newToken("ttl", "1h")
		result = with(object{"Token": short}).succeeds(t, "will expire")
		v.Write("auth/token/revoke", "token", short)
		result.check(t).fails(t, errs.Invalid, "has expired")
		with(object{"Token": newToken("no_default_policy", true)}).fails(t, errs.Invalid, `"auth/token/lookup-self" { capabilities = ["read"] }`)
		with(object{"Token": newToken("policies", []string{"default"})}).fails(t, errs.Invalid, `path "pki/root/sign-intermediate"`)
		with(object{"Token": secret}).fails(t, errs.Invalid, "has expired")
	})
	t.Run("TLS", func(t *testing.T) {
		cert, _ := os.ReadFile(v.CAFile)
		for key, value := range (object{"CACert": string(cert), "CAPath": filepath.Dir(v.CAFile), "TLSSkipVerify": true}) {
			with(object{"Token": token, "CAFile": "", key: value}).succeeds(t)
		}
		with(object{"Token": token, "CAFile": ""}).fails(t, errs.Unavailable, "certificate")
		with(object{"Token": token, "TLSServerName": "other.example"}).fails(t, errs.Unavailable, "other.example")
	})
	t.Run("AppRole", func(t *testing.T) {
		v.Write("sys/auth/approle", "type", "approle")
		v.Write("auth/approle/role/mesh", "token_policies", "mesh", "role_id", "mesh")
		id := v.Write("auth/approle/role/mesh/secret-id")["secret_id"]
		with(method("approle", object{"role_id": "mesh", "secret_id": id})).succeeds(t)
		with(method("approle", object{"role_id_file_path": secretFile(t, "mesh"), "secret_id_file_path": secretFile(t, id)})).succeeds(t)
		with(method("approle", object{"role_id": "mesh", "secret_id": secret})).fails(t, errs.Invalid, "log in to Vault with approle")
	})
	t.Run("IAM", func(t *testing.T) {
		aws := startAWS(t, awslocal.Options{}, "sts:GetCallerIdentity")
		with(method("aws", nil)).fails(t, errs.Invalid, "MountPath")
		v.TrustAWS(aws.URL(), "arn:aws:iam::"+awslocal.DemoAccount+":user/operator")
		for _, region := range []string{"", "auto", "us-west-2"} {
			with(method("aws", object{"type": "iam", "role": "mesh", "header_value": "vault.example", "region": region})).succeeds(t)
		}
		with(method("aws", object{"role": "mesh"})).fails(t, errs.Invalid, "X-Vault-AWS-IAM-Server-ID")
	})
	t.Run("mounts", func(t *testing.T) {
		with(object{"Token": token, "RootPKIPath": "new"}).fails(t, errs.Invalid, `path "sys/mounts/new"`)
		with(object{"Token": realvault.RootToken, "RootPKIPath": "secret"}).fails(t, errs.Invalid, "no PKI secrets engine")
		v.Write("sys/mounts/empty", "type", "pki")
		for _, path := range []string{"new", "empty"} {
			settings := object{"Token": realvault.RootToken, "RootPKIPath": path, "PrivateKeyBits": 384}
			first := with(settings).succeeds(t, "a new root")
			if with(settings).succeeds(t).root.ID != first.root.ID {
				t.Errorf("the same settings have replaced the root at %s", path)
			}
			issuer := v.Write(path+"/root/rotate/internal", "common_name", "Next", "key_type", "ec")["issuer_id"]
			v.Write(path+"/config/issuers", "default", issuer)
			first.renew(t).fails(t, errs.Invalid, "default issuer")
			first.check(t).fails(t, errs.Invalid, "default issuer")
		}
	})
	t.Run("new issuers", func(t *testing.T) {
		v.Write("sys/mounts/young", "type", "pki")
		replace := func(age string) {
			issuer := v.Write("young/root/rotate/internal", "common_name", age, "key_type", "ec", "not_before_duration", age)["issuer_id"]
			v.Write("young/config/issuers", "default", issuer)
		}
		settings := object{"Token": realvault.RootToken, "RootPKIPath": "young"}
		replace("2h")
		first := with(settings).succeeds(t)
		replace("1s")
		first.renew(t).fails(t, errs.Invalid, "set-config")
		with(settings).succeeds(t)
	})
	t.Run("lost policy", func(t *testing.T) {
		v.Write("sys/auth/bare", "type", "approle") // its tokens cannot read their capabilities
		v.Write("auth/bare/role/mesh", "token_policies", "mesh", "role_id", "mesh", "token_no_default_policy", true)
		params := object{"role_id": "mesh", "secret_id": v.Write("auth/bare/role/mesh/secret-id")["secret_id"]}
		results := []trial{
			with(object{"Token": token}).succeeds(t),
			with(object{"AuthMethod": object{"Type": "approle", "MountPath": "bare", "Params": params}}).succeeds(t),
		}
		v.Write("sys/policies/acl/mesh", "policy", `path "pki/*" { capabilities = ["read"] }`)
		for _, result := range results {
			result.check(t).fails(t, errs.Invalid, `path "pki/root/sign-intermediate"`)
		}
	})
	v.Write("sys/seal")
	with(object{"Token": token}).fails(t, errs.Unavailable, "sealed")
}

func TestVault_ServerCredentialsStay(t *testing.T) {
	startAWS(t, awslocal.Options{}, "sts:GetCallerIdentity")
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("SAFETY: %s was sent", r.URL) }))
	defer other.Close()
	with := func(address string, settings object) trial {
		settings["Address"], settings["RootPKIPath"] = address, "pki"
		return try(t, ca.VaultProvider, settings)
	}
	fromFile := func(path string) object { return method("approle", object{"role_id_file_path": path}) }
	inside, outside := secretFile(t, secret), filepath.Join(t.TempDir(), "key")
	dir, https := filepath.Dir(inside), "https://"+other.Listener.Addr().String()
	relative, err := filepath.Rel(dir, outside)
	if err := errors.Join(err, os.WriteFile(outside, []byte(secret), 0o600), os.Symlink(relative, dir+"/link")); err != nil {
		t.Fatal(err)
	}
	for _, trusted := range []string{"", "https://127.0.0.1:1"} {
		t.Setenv("VAULT_ADDR", trusted)
		with(other.URL, fromFile(inside)).fails(t, errs.Invalid, "VAULT_ADDR")
		with(other.URL, method("aws", nil)).fails(t, errs.Invalid, "VAULT_ADDR")
		with(https, object{"Token": "t", "CertFile": inside, "KeyFile": inside}).fails(t, errs.Invalid, "VAULT_ADDR")
	}
	t.Setenv("VAULT_ADDR", other.URL)
	for _, path := range []string{outside, dir + "/" + relative, dir + "/link", dir + "/missing"} {
		with(other.URL, fromFile(path)).fails(t, errs.Invalid, "role_id_file_path")
	}
	for _, path := range []string{outside, dir, dir + "/missing"} {
		with(https, object{"Token": "t", "CAFile": path}).fails(t, errs.Invalid, "cannot read a certificate")
	}
	redirect := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer redirect.Close()
	with(redirect.URL, object{"Token": secret}).fails(t, errs.Invalid, "redirect")
}

// Only Vault Enterprise has namespaces.
func TestVault_NamespacesAndClientCertificate(t *testing.T) {
	var requests testkit.Buffer
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(&requests, r.URL.Path, r.Header.Get("X-Vault-Namespace"))
		if r.Method == http.MethodGet {
			w.WriteHeader(http.StatusBadGateway)
		}
		fmt.Fprintf(w, `{"auth": {"client_token": %q}, "errors": [%[1]q]}`, secret)
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	t.Setenv("VAULT_ADDR", server.URL)
	cert, key := testkit.PEM(t, &server.TLS.Certificates[0])
	try(t, ca.VaultProvider, object{
		"Address": server.URL, "RootPKIPath": "pki", "Namespace": "team", "RootPKINamespace": "team/ca",
		"CACert": cert, "CertFile": secretFile(t, "\uFEFF"+cert), "KeyFile": secretFile(t, key),
		"AuthMethod": object{"Type": "approle", "MountPath": "auth/apps", "Params": object{"role_id": "mesh"}},
	}).fails(t, errs.Unavailable, "502")
	if want := "/v1/auth/apps/login team\n/v1/pki/cert/ca team/ca\n/v1/auth/token/revoke-self team\n"; requests.String() != want {
		t.Errorf("requests:\n%swant:\n%s", &requests, want)
	}

	with := func(key, path string) trial {
		settings := object{"Address": server.URL, "RootPKIPath": "pki", "Token": "t", key: path}
		if key == "CertFile" {
			settings["KeyFile"] = path
		}
		return try(t, ca.VaultProvider, settings)
	}
	damaged := secretFile(t, cert+cert[:100])
	with("CAFile", damaged).fails(t, errs.Invalid, "damaged")
	with("CAPath", filepath.Dir(damaged)).fails(t, errs.Invalid, "damaged")
	with("CertFile", damaged).fails(t, errs.Invalid, "complete blocks")
}
