// Package realvault runs a real Vault in development mode on a loopback address.
package realvault

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/testkit"
)

// RootToken may do everything.
const RootToken = "root-token-of-the-test"

// Vault has a root CA at the path pki, and the policy mesh, which may only sign intermediates with it.
type Vault struct {
	Address string
	CAFile  string // for Address

	t      testing.TB
	client *http.Client
}

// Start runs a Vault until the end of the test, which is skipped without the program.
func Start(t testing.TB) *Vault {
	t.Helper()
	program := installed.Tool(t, "vault")
	ports, err := freeport.Take(2) // Vault also listens at the following port
	if err != nil {
		t.Fatal(err)
	}
	dir, address := t.TempDir(), fmt.Sprint("127.0.0.1:", ports[0])
	cmd := exec.CommandContext(t.Context(), program, "server", "-dev-tls", "-dev-tls-cert-dir", dir, "-dev-no-store-token",
		"-dev-root-token-id", RootToken, "-dev-listen-address", address)
	var log testkit.Buffer
	cmd.Env = []string{"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true", "DBUS_SESSION_BUS_ADDRESS=disabled:"}
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	started := func() bool { return strings.Contains(log.String(), "Root Token:") }
	t.Cleanup(func() {
		if err := cmd.Wait(); !started() {
			t.Logf("Vault: %v\n%s", err, &log)
		}
	})
	testkit.Eventually(t, "the start of Vault", started)
	v := &Vault{"https://" + address, filepath.Join(dir, "vault-ca.pem"), t, &http.Client{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
	}}
	v.Write("sys/mounts/pki", "type", "pki", "config", map[string]string{"max_lease_ttl": "87600h"})
	v.Write("pki/root/generate/internal", "common_name", "Example Root", "ttl", "87600h", "key_type", "ec", "key_bits", 384)
	v.Write("sys/policies/acl/mesh", "policy", `path "pki/root/sign-intermediate" { capabilities = ["update"] }`)
	return v
}

// Write sends pairs of names and values with the root token, and returns the data or the token of the response.
func (v *Vault) Write(path string, pairs ...any) map[string]any {
	v.t.Helper()
	input := map[string]any{}
	for i := 0; i < len(pairs); i += 2 {
		input[fmt.Sprint(pairs[i])] = pairs[i+1]
	}
	body, _ := json.Marshal(input)
	req, _ := http.NewRequest(http.MethodPost, v.Address+"/v1/"+path, bytes.NewReader(body))
	req.Header.Set("X-Vault-Token", RootToken)
	res, err := v.client.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer res.Body.Close()
	var output struct {
		Data, Auth map[string]any
		Errors     []string
	}
	if _ = json.NewDecoder(res.Body).Decode(&output); res.StatusCode > http.StatusNoContent {
		v.t.Fatalf("vault write %s: %s %q", path, res.Status, output.Errors)
	}
	if output.Auth != nil {
		return output.Auth
	}
	return output.Data
}

// TrustAWS lets a principal of the local AWS at a URL log in as the role mesh, with the server ID vault.example.
func (v *Vault) TrustAWS(url, principal string) {
	v.t.Helper()
	v.Write("sys/auth/aws", "type", "aws")
	v.Write("auth/aws/config/client", "endpoint", url, "iam_endpoint", url, "sts_endpoint", url, "sts_region", "us-east-1",
		"iam_server_id_header_value", "vault.example")
	v.Write("auth/aws/role/mesh", "auth_type", "iam", "bound_iam_principal_arn", principal, "resolve_aws_unique_ids", false,
		"token_policies", "mesh")
}
