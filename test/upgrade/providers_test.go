//go:build ci || release

package upgrade

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"
)

// The strict cluster of an archive has stored these values.
const (
	providersAddress = "127.88.50.91:4566"
	storedKMSKey     = "arn:aws:kms:eu-central-1:123456789012:key/cccccccc-0000-0000-0000-000000000001"
	storedVaultToken = "stored-vault-token"
)

// providers is a fake of STS, KMS and Vault with the keys in an archive. The local AWS cannot be given a key.
type providers struct {
	kmsKey    crypto.Signer
	vault     tls.Certificate
	vaultRoot string // PEM
}

// startProviders starts the fake, which is the only AWS of the site's agents and commands from then on.
func (s *site) startProviders() {
	block, _ := pem.Decode(s.read("provider-keys/kms.key"))
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	must(s.t, err)
	p := &providers{kmsKey: key.(crypto.Signer), vaultRoot: string(s.read("provider-keys/vault.pem"))}
	p.vault, err = tls.X509KeyPair([]byte(p.vaultRoot), s.read("provider-keys/vault.key"))
	must(s.t, err)

	listener, err := net.Listen("tcp", providersAddress)
	must(s.t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: p, ReadHeaderTimeout: time.Minute}}
	server.Start()
	s.t.Cleanup(server.Close)
	s.env = []string{
		"AWS_ENDPOINT_URL=" + server.URL, "AWS_ENDPOINT_URL_STS=" + server.URL, "AWS_ENDPOINT_URL_IAM=" + server.URL,
		"AWS_REGION=eu-central-1", "AWS_ACCESS_KEY_ID=serverX1", "AWS_SECRET_ACCESS_KEY=secret",
		"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull,
	}
}

func (p *providers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var response jsonObject
	var err error
	switch {
	case strings.HasPrefix(r.URL.Path, "/v1/"):
		response, err = p.serveVault(r)
	case r.Header.Get("X-Amz-Target") != "":
		response, err = p.serveKMS(r)
	case r.FormValue("Action") == "GetRole": // IAM is down: a server has to use the responses that it has stored
		http.Error(w, "<ErrorResponse><Error><Code>ServiceUnavailable</Code></Error></ErrorResponse>", http.StatusServiceUnavailable)
		return
	default:
		serveSTS(w, r)
		return
	}
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
		response = jsonObject{"__type": err.Error(), "errors": []string{err.Error()}} // for KMS and for Vault
	}
	_ = json.NewEncoder(w).Encode(response) // fails if the server was killed
}

// roleAndSession matches an access key: adminXkim is the session kim of the IAM role admin.
var roleAndSession = regexp.MustCompile(`Credential=([a-z]+)X(\w+)/`)

func serveSTS(w http.ResponseWriter, r *http.Request) {
	caller := roleAndSession.FindStringSubmatch(r.Header.Get("Authorization"))
	if caller == nil || r.FormValue("Action") != "GetCallerIdentity" {
		http.Error(w, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>", http.StatusForbidden)
		return
	}
	w.Header().Set("Content-Type", "text/xml")
	_, _ = fmt.Fprintf(w, `<GetCallerIdentityResponse><GetCallerIdentityResult>
		<Arn>arn:aws:sts::123456789012:assumed-role/%s/%s</Arn><UserId>AROAEXAMPLE:%[2]s</UserId><Account>123456789012</Account>
		</GetCallerIdentityResult></GetCallerIdentityResponse>`, caller[1], caller[2])
}

// serveKMS does not know the alias in the CA's configuration: a server has to use the ARN that it has stored.
func (p *providers) serveKMS(r *http.Request) (jsonObject, error) {
	var request struct {
		KeyID, MessageType string
		Message            []byte
		DryRun             bool
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return nil, err
	}
	switch {
	case request.KeyID != storedKMSKey:
		return nil, errors.New("NotFoundException")
	case request.DryRun:
		return nil, errors.New("DryRunOperationException")
	case strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".GetPublicKey"):
		public, err := x509.MarshalPKIXPublicKey(p.kmsKey.Public())
		return jsonObject{"KeyId": storedKMSKey, "KeyUsage": "SIGN_VERIFY", "PublicKey": public}, err
	case request.MessageType != "DIGEST":
		digest := sha256.Sum256(request.Message)
		request.Message = digest[:]
	}
	signature, err := p.kmsKey.Sign(rand.Reader, request.Message, crypto.SHA256)
	return jsonObject{"Signature": signature}, err
}

func (p *providers) serveVault(r *http.Request) (jsonObject, error) {
	switch {
	case r.URL.Path == "/v1/mesh/cert/ca":
		return jsonObject{"data": jsonObject{"certificate": p.vaultRoot}}, nil
	case r.Header.Get("X-Vault-Token") != storedVaultToken:
		return nil, errors.New("permission denied")
	case r.URL.Path == "/v1/mesh/root/sign-intermediate":
		der, err := p.signIntermediate(r)
		return jsonObject{"data": jsonObject{"certificate": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))}}, err
	}
	return jsonObject{"data": jsonObject{"capabilities": []string{"update"}}}, nil
}

func (p *providers) signIntermediate(r *http.Request) ([]byte, error) {
	var request struct {
		CSR, TTL string
		URI      string `json:"uri_sans"`
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return nil, err
	}
	block, _ := pem.Decode([]byte(request.CSR))
	if block == nil {
		return nil, errors.New("no CSR")
	}
	csr, csrErr := x509.ParseCertificateRequest(block.Bytes)
	ttl, ttlErr := time.ParseDuration(request.TTL)
	uri, uriErr := url.Parse(request.URI)
	if err := errors.Join(csrErr, ttlErr, uriErr); err != nil {
		return nil, err
	}
	return x509.CreateCertificate(rand.Reader, &x509.Certificate{
		RawSubject: csr.RawSubject, URIs: []*url.URL{uri}, NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(ttl),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}, p.vault.Leaf, csr.PublicKey, p.vault.PrivateKey)
}
