package caprovider

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/lictor/lictor/internal/model/ca"
)

// keyState is the entry of the provider's state with the key's ARN. An alias can move to another key.
const keyState = "KeyARN"

// kms is an asymmetric key of AWS KMS. The servers store its certificate.
type kms struct {
	base
	keyID string
}

var keyPattern = regexp.MustCompile(`^((` + arnPrefix("kms") + `)?alias/[\w/-]+|(` + arnPrefix("kms") + `key/)?[\w-]+)$`)

func parseKMS(settings object) (*kms, error) {
	k := &kms{base: base{settings: settings}}
	err := decode("", settings, object{"KeyID": &k.keyID})
	if err == nil && !keyPattern.MatchString(k.keyID) {
		err = invalid("KeyID must be the ARN or the ID of a KMS key, or alias/NAME, not %q", k.keyID)
	}
	return k, err
}

func openKey(ctx context.Context, id string) (awsResource, error) {
	return openAWS(ctx, "kms", "TrentService.", id)
}

// Root implements ca.External.
func (k *kms) Root(ctx context.Context, spec ca.RootSpec) (*x509.Certificate, map[string]string, error) {
	key, err := openKey(ctx, k.keyID)
	if err != nil {
		return nil, nil, err
	}
	var output struct {
		KeyID, KeyUsage string
		PublicKey       []byte
	}
	err = key.call(ctx, "GetPublicKey", object{"KeyId": key.id}, &output)
	if err != nil && errorCode(err) != "UnsupportedOperationException" { // for a symmetric key
		return nil, nil, err
	}
	public, _ := x509.ParsePKIXPublicKey(output.PublicKey)
	if signingAlgorithm(public) == "" || output.KeyUsage != "SIGN_VERIFY" {
		return nil, nil, invalid("%s must have the key usage SIGN_VERIFY, and the key spec ECC_NIST_P256, P384, P521 or RSA", key.id)
	}
	if strings.HasPrefix(output.KeyID, "arn:") {
		key.id = output.KeyID
	}
	root, err := spec.SelfSigned(newKMSSigner(ctx, key, public))
	if err != nil {
		return nil, nil, err
	}
	k.compareRoot(root, spec.Settings.Config)
	return root, map[string]string{keyState: key.id}, nil
}

// SignIntermediate implements ca.External.
func (k *kms) SignIntermediate(ctx context.Context, req ca.IntermediateRequest) (string, error) {
	key, err := openKey(ctx, cmp.Or(req.State[keyState], k.keyID))
	if err != nil {
		return "", err
	}
	der, err := x509.CreateCertificate(rand.Reader, req.Template, req.Root, req.Template.PublicKey, newKMSSigner(ctx, key, req.Root.PublicKey))
	if err != nil {
		return "", err
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), nil
}

// Check implements ca.External, with a dry run of Sign.
func (k *kms) Check(ctx context.Context, root *ca.Root) error {
	key, err := openKey(ctx, cmp.Or(root.ProviderState[keyState], k.keyID))
	if err != nil {
		return err
	}
	cert, err := root.Certificate()
	if err != nil {
		return err
	}
	_, keyBits := ca.KeyType(cert)
	hashBits := cmp.Or(map[int]int{384: 384, 521: 512}[keyBits], 256)
	err = key.call(ctx, "Sign", object{
		"KeyId": key.id, "DryRun": true, "Message": []byte("dry run"), "MessageType": "RAW",
		"SigningAlgorithm": fmt.Sprint(signingAlgorithm(cert.PublicKey), hashBits),
	}, &struct{}{})
	if errorCode(err) == "DryRunOperationException" { // the request would have succeeded
		return nil
	}
	return err
}

// signingAlgorithm returns the name of the algorithm for a key, without the size of the hash; "" for an unsupported key.
func signingAlgorithm(public crypto.PublicKey) string {
	kind, _ := ca.KeyType(&x509.Certificate{PublicKey: public})
	return map[string]string{"ec": "ECDSA_SHA_", "rsa": "RSASSA_PKCS1_V1_5_SHA_"}[kind]
}

// kmsSigner sends whole messages, since moto hashes a digest again. Certificates of the mesh are below KMS's limit of 4 KiB.
type kmsSigner struct {
	public crypto.PublicKey
	sign   func(message []byte, algorithm string) ([]byte, error)
}

func newKMSSigner(ctx context.Context, key awsResource, public crypto.PublicKey) crypto.MessageSigner {
	return kmsSigner{public, func(message []byte, algorithm string) ([]byte, error) {
		var output struct{ Signature []byte }
		err := key.call(ctx, "Sign", object{"KeyId": key.id, "Message": message, "MessageType": "RAW", "SigningAlgorithm": algorithm}, &output)
		return output.Signature, err
	}}
}

func (s kmsSigner) Public() crypto.PublicKey { return s.public }

func (s kmsSigner) SignMessage(_ io.Reader, message []byte, opts crypto.SignerOpts) ([]byte, error) {
	return s.sign(message, fmt.Sprint(signingAlgorithm(s.public), 8*opts.HashFunc().Size()))
}

func (kmsSigner) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) {
	return nil, errors.ErrUnsupported
}
