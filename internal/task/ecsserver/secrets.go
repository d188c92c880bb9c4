package ecsserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager/types"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/ca"
)

const (
	day = 24 * time.Hour
	// Tasks read the CA's certificate at their start, so a renewed one has five years to reach them.
	caLife     = 3650 * day
	serverLife = 90 * day
)

// secrets are the cluster's secrets in Secrets Manager.
type secrets struct {
	arns    SecretARNs
	managed bool // the servers create and renew the values
	names   ca.ServerNames
	client  *secretsmanager.Client
	now     func() time.Time
}

// serverNames returns the names in a server's certificate.
func serverNames(node, datacenter, dnsName string, overlay map[string]any) ca.ServerNames {
	domain, _ := overlay["domain"].(string)
	return ca.ServerNames{Datacenter: datacenter, Domain: cmp.Or(strings.Trim(domain, "."), "consul"), Node: node, DNS: []string{dnsName}}
}

// credentials is what an agent starts with.
type credentials struct {
	caCert           []byte
	server           ca.Pair
	gossipKey, token logging.Secret
}

// load reads the secrets, and returns them with a server certificate: a new one if there is a CA key. With create it
// fills the managed secrets that have no value.
func (s *secrets) load(ctx context.Context, create bool) (*credentials, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	arns := s.arns
	values := map[string]string{"": ""}
	for _, arn := range []string{arns.CACert, arns.CAKey, arns.ServerCert, arns.ServerKey, arns.GossipKey, arns.ManagementToken} {
		if arn == "" {
			continue
		}
		value, err := s.get(ctx, arn)
		if _, empty := errors.AsType[*types.ResourceNotFoundException](err); empty && s.managed && create {
			continue
		} else if err != nil {
			return nil, err
		}
		values[arn] = value
	}
	if s.managed {
		if err := s.complete(ctx, values); err != nil {
			return nil, err
		}
	}
	c := &credentials{
		caCert:    []byte(values[arns.CACert]),
		server:    ca.Pair{Cert: []byte(values[arns.ServerCert]), Key: logging.Secret(values[arns.ServerKey])},
		gossipKey: logging.Secret(strings.TrimSpace(values[arns.GossipKey])),
		token:     logging.Secret(strings.TrimSpace(values[arns.ManagementToken])),
	}
	if arns.CAKey == "" {
		return c, nil
	}
	authority, err := ca.LoadAgentCA(ca.Pair{Cert: c.caCert, Key: logging.Secret(values[arns.CAKey])})
	if err != nil {
		return nil, fmt.Errorf("cannot load the CA from %s and %s: %w", arns.CACert, arns.CAKey, err)
	}
	c.server, err = authority.Server(s.names, s.now(), serverLife)
	return c, err
}

func (s *secrets) get(ctx context.Context, arn string) (string, error) {
	out, err := s.client.GetSecretValue(ctx, &secretsmanager.GetSecretValueInput{SecretId: &arn})
	if err != nil {
		return "", fmt.Errorf("cannot read the secret %s: %w", arn, err)
	}
	return aws.ToString(out.SecretString), nil
}

// complete stores the values that are missing, and a CA certificate that is due for renewal.
func (s *secrets) complete(ctx context.Context, values map[string]string) error {
	arns := s.arns
	var writes [][2]string
	if values[arns.CACert] == "" { // a key without a certificate is from an interrupted start, and was never used
		authority, err := ca.NewAgentCA(s.now(), caLife)
		if err != nil {
			return err
		}
		writes = append(writes, [2]string{arns.CAKey, string(authority.Key)}, [2]string{arns.CACert, string(authority.Cert)})
	} else if renewed, err := renewCA(values[arns.CACert], values[arns.CAKey], s.now()); err != nil {
		return fmt.Errorf("cannot load the CA from %s and %s: %w", arns.CACert, arns.CAKey, err)
	} else if renewed != "" {
		writes = append(writes, [2]string{arns.CACert, renewed})
	}
	if values[arns.GossipKey] == "" {
		key := make([]byte, 32)
		_, _ = rand.Read(key) // never fails
		writes = append(writes, [2]string{arns.GossipKey, base64.StdEncoding.EncodeToString(key)})
	}
	if values[arns.ManagementToken] == "" {
		writes = append(writes, [2]string{arns.ManagementToken, uuid.New()})
	}
	for _, w := range writes {
		if err := s.put(ctx, w[0], w[1]); err != nil {
			return fmt.Errorf("cannot write the secret %s: %w", w[0], err)
		}
		values[w[0]] = w[1]
	}
	return nil
}

// put returns once the value can be read: Secrets Manager is eventually consistent, and the next server must not write another.
func (s *secrets) put(ctx context.Context, arn, value string) error {
	if _, err := s.client.PutSecretValue(ctx, &secretsmanager.PutSecretValueInput{SecretId: &arn, SecretString: &value}); err != nil {
		return err
	}
	return poll(ctx, func() (bool, error) {
		stored, err := s.get(ctx, arn)
		return err == nil && stored == value, nil
	})
}

// renewCA returns a new certificate after half of caLife, and "" before. Key and name stay, so either certificate verifies
// all servers.
func renewCA(certPEM, keyPEM string, now time.Time) (string, error) {
	pair, err := tls.X509KeyPair([]byte(certPEM), []byte(keyPEM))
	if err != nil || pair.Leaf.NotAfter.Sub(now) > caLife/2 {
		return "", err
	}
	cert := *pair.Leaf
	cert.SerialNumber, cert.NotAfter = new(big.Int).Add(cert.SerialNumber, big.NewInt(1)), now.Add(caLife)
	der, err := x509.CreateCertificate(rand.Reader, &cert, &cert, cert.PublicKey, pair.PrivateKey)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), err
}

// expiry returns when the server's certificate expires, or the last certificate of the CA if that is earlier.
func (c *credentials) expiry() time.Time {
	var last time.Time
	for block, rest := pem.Decode(c.caCert); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil && cert.NotAfter.After(last) {
			last = cert.NotAfter
		}
	}
	if pair, err := tls.X509KeyPair(c.server.Cert, []byte(c.server.Key)); err == nil && pair.Leaf.NotAfter.Before(last) {
		return pair.Leaf.NotAfter
	}
	return last
}
