//go:build ci || release

// Package rotation moves the mesh CA of real agents, proxies and tasks through all providers.
package rotation

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/realvault"
	"github.com/lictor/lictor/test/support/tier"
)

type object = map[string]any

// stoppedProxy is registered but does not run. So a rotation stays in each phase until the test has made calls, and continues it.
const stoppedProxy = "stopped-proxy"

// Each rotation ends the trust in the old root, so the calls after it succeed only with the new chains.
func TestRotation_AllProviders(t *testing.T) {
	tier.In(t, "release:rotation")
	realenvoy.Path(t)
	vault, aws := realvault.Start(t), startAWS(t)
	vault.TrustAWS(aws.URL(), "arn:aws:iam::"+awslocal.DemoAccount+":role/server")
	t.Setenv("VAULT_ADDR", vault.Address)
	m := startMesh(t, aws)
	defer m.callConstantly()()
	_, err := m.client(m.west.Servers[0]).Catalog().Register(&api.CatalogRegistration{
		Node: "stopped", Address: loopback,
		Service: &api.AgentService{
			Kind: api.ServiceKindConnectProxy, Service: stoppedProxy, Port: 20000,
			Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "stopped"},
		},
	}, nil)
	m.must(err)

	m.rotate("aws-kms", object{"KeyID": aws.CreateSigningKey(awslocal.DemoAccount, ecstask.Region)})
	m.rotate("aws-pca", object{"ExistingARN": aws.CreateRootCA(awslocal.DemoAccount, ecstask.Region)})
	m.rotate("vault", object{
		"Address": vault.Address, "CAFile": vault.CAFile, "RootPKIPath": subordinate(vault), "IntermediatePKIPath": "unused",
		"AuthMethod": object{"Type": "aws", "Params": object{"role": "mesh", "header_value": "vault.example"}},
	})
	m.rotate("consul", object{})
}

// startAWS starts a local AWS, in which agents have the credentials of a task with the role server.
func startAWS(t *testing.T) *awslocal.Server { return startAWSWith(t, awslocal.Options{}) }

func startAWSWith(t *testing.T, options awslocal.Options) *awslocal.Server {
	fixture, role := awslocal.Demo(), awslocal.DemoServiceRole("server", "")
	role.Path, role.Permissions = "/", []awslocal.Permission{{Action: []string{"kms:*", "acm-pca:*"}, Resource: []string{"*"}}}
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, role)
	aws, err := awslocal.New(fixture, options)
	if err == nil {
		err = aws.Start(context.Background(), "")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { aws.Close() })
	arn := "arn:aws:iam::" + awslocal.DemoAccount + ":role/server"
	task, err := aws.StartTask(awslocal.TaskSpec{Role: arn, Cluster: "servers", Region: ecstask.Region})
	if err != nil {
		t.Fatal(err)
	}
	for _, service := range []string{"STS", "IAM", "KMS", "ACM_PCA"} {
		t.Setenv("AWS_ENDPOINT_URL_"+service, aws.URL())
	}
	for name, value := range map[string]string{
		"CONTAINER_CREDENTIALS_FULL_URI": task.CredentialsURI, "EC2_METADATA_DISABLED": "true",
		"ACCESS_KEY_ID": "", "PROFILE": "", "SHARED_CREDENTIALS_FILE": os.DevNull, "CONFIG_FILE": os.DevNull,
	} {
		t.Setenv("AWS_"+name, value)
	}
	return aws
}

// subordinate returns the path of a new CA below the company's root, so that the mesh's root is not self-signed. It has the
// name constraints that the manual allows.
func subordinate(v *realvault.Vault) string {
	v.Write("sys/mounts/mesh", "type", "pki")
	csr := v.Write("mesh/intermediate/generate/internal", "common_name", "Mesh", "key_type", "ec", "key_bits", 384)["csr"]
	bundle := v.Write("pki/root/sign-intermediate", "csr", csr, "common_name", "Mesh", "ttl", "8760h", "format", "pem_bundle",
		"permitted_dns_domains", "localhost,consul", "permitted_uri_domains", ".consul",
		"permitted_ip_ranges", "127.0.0.0/8,::1/128")["certificate"]
	v.Write("mesh/intermediate/set-signed", "certificate", bundle)
	v.Write("sys/policies/acl/mesh", "policy", `path "mesh/root/sign-intermediate" { capabilities = ["update"] }`)
	return "mesh"
}

func (m *mesh) rotate(provider string, settings object) {
	server, began := m.west.Servers[0], time.Now()
	before, _, err := m.client(server).Connect().CARoots(nil)
	m.must(err)
	file := filepath.Join(m.TempDir(), "ca.json")
	text, err := json.Marshal(object{"Provider": provider, "Config": settings})
	m.must(err)
	m.must(os.WriteFile(file, text, 0o600))
	old, _, err := m.client(server).Agent().ConnectCALeaf("before-"+provider, nil)
	m.must(err)
	m.awaitAccepted(old, true)
	m.ca("set-config", "-config-file", file, "-end-trust", "-detach")
	m.awaitPhase("publishing")
	m.awaitCalls()
	m.ca("rotation", "-continue")
	m.awaitPhase("renewing")
	m.await("a new certificate of shop", m.verifyShop)
	m.awaitCalls()
	m.ca("rotation", "-continue")
	m.Logf("the rotation to %s at %s took %s", provider, began.Format(time.StampMilli), time.Since(began).Round(time.Second))
	after, _, err := m.client(server).Connect().CARoots(&api.QueryOptions{RequireConsistent: true})
	if err != nil || len(after.Roots) != 1 || after.ActiveRootID == before.ActiveRootID {
		m.Fatalf("CARoots() = %+v, %v, want only a new root", after, err)
	}
	m.awaitAccepted(old, false)
	m.awaitCalls()

	// The other client agent keeps its connections. This one needs a handshake with a certificate from auto_encrypt.
	agent := m.west.Clients[1]
	agent.Kill()
	m.must(agent.Start())
	m.await("a write through a restarted client agent", func() error {
		_, err := m.client(agent).KV().Put(&api.KVPair{Key: "key"}, nil)
		return err
	})
}

// awaitAccepted waits until each task's proxy accepts a leaf, or refuses it.
func (m *mesh) awaitAccepted(leaf *api.LeafCert, want bool) {
	pair, err := tls.X509KeyPair([]byte(leaf.CertPEM), []byte(leaf.PrivateKeyPEM))
	m.must(err)
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
		InsecureSkipVerify:   true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
	}}}
	for _, service := range []string{"web", "api", "shop", "orders"} {
		proxies, _, err := m.client(m.west.Servers[0]).Catalog().Connect(service, "", nil)
		m.must(err)
		m.await("a call of "+service+" as "+leaf.Service, func() error {
			res, err := client.Get(fmt.Sprint("https://", loopback, ":", proxies[0].ServicePort))
			if err == nil {
				res.Body.Close()
			}
			if want && err == nil || !want && strings.Contains(fmt.Sprint(err), "remote error: tls") {
				return nil
			}
			return fmt.Errorf("the error is %v, want accepted = %t", err, want)
		})
	}
}

func (m *mesh) ca(args ...string) {
	if out, err := m.command(m.west.Servers[0], append([]string{"connect", "ca"}, args...)...).CombinedOutput(); err != nil {
		m.Fatalf("consul connect ca %q: %v\n%s", args, err, out)
	}
}

// awaitPhase waits until only stoppedProxy is behind.
func (m *mesh) awaitPhase(phase string) {
	client := m.client(m.west.Servers[0])
	m.await(phase, func() error {
		var status struct {
			Phase  string
			Behind []struct{ Name, Reason string }
		}
		_, err := client.Raw().Query("/v1/connect/ca/rotation", &status, nil)
		if err == nil && (status.Phase != phase || len(status.Behind) != 1 || !strings.HasPrefix(status.Behind[0].Name, stoppedProxy)) {
			err = fmt.Errorf("the rotation is %+v", status)
		}
		return err
	})
}

// verifyShop returns an error unless the proxy of shop presents a chain to the active root.
func (m *mesh) verifyShop() error {
	client := m.client(m.west.Servers[0])
	proxies, _, err := client.Catalog().Connect("shop", "", nil)
	m.must(err)
	roots, _, err := client.Connect().CARoots(nil)
	m.must(err)
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, root := range roots.Roots {
		if root.Active {
			options.Roots.AppendCertsFromPEM([]byte(root.RootCertPEM))
		}
	}
	conn, err := tls.Dial("tcp", fmt.Sprint(loopback, ":", proxies[0].ServicePort), &tls.Config{InsecureSkipVerify: true})
	m.must(err)
	defer conn.Close()
	chain := conn.ConnectionState().PeerCertificates
	for _, cert := range chain[1:] {
		options.Intermediates.AddCert(cert)
	}
	_, err = chain[0].Verify(options)
	return err
}
