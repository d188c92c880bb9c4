package awslocal

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"net/http"
	"slices"
	"strings"
	"uuid"
)

const maxSignedMessage = 4096

// kmsKey is an asymmetric KMS key.
type kmsKey struct {
	KeyID             string `json:"KeyId"`
	Account           string `json:"AWSAccountId"`
	Arn, Description  string
	KeySpec, KeyUsage string
	KeyState          string
	Enabled           bool
	CreationDate      epoch
	SigningAlgorithms []string `json:",omitempty"`

	signer crypto.Signer
	policy resourcePolicy // without one, the IAM policies of its account apply
}

// generateKey returns a key for a name of KMS or Private CA, with its signing algorithms in KMS; nil for other names.
func generateKey(spec string) (key crypto.Signer, algorithms []string) {
	switch spec {
	case "ECC_NIST_P256", "EC_prime256v1":
		return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), []string{"ECDSA_SHA_256"}
	case "ECC_NIST_P384", "EC_secp384r1":
		return must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)), []string{"ECDSA_SHA_384"}
	case "ECC_NIST_P521", "EC_secp521r1":
		return must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader)), []string{"ECDSA_SHA_512"}
	}
	if bits := map[string]int{"RSA_2048": 2048, "RSA_3072": 3072, "RSA_4096": 4096}[spec]; bits != 0 {
		const prefix = "RSASSA_PKCS1_V1_5_SHA_"
		return must(rsa.GenerateKey(rand.Reader, bits)), []string{prefix + "256", prefix + "384", prefix + "512"}
	}
	return nil, nil
}

// must is for operations that cannot fail, such as those on keys that this package has generated.
func must[T any](value T, err error) T {
	if err != nil {
		panic("awslocal: " + err.Error())
	}
	return value
}

// CreateSigningKey creates a KMS key of the type ECC_NIST_P256, and returns its ARN.
func (s *Server) CreateSigningKey(account, region string) string {
	return s.addKey(account, region, createKeyInput{KeySpec: "ECC_NIST_P256", KeyUsage: "SIGN_VERIFY"}, resourcePolicy{}).Arn
}

type createKeyInput struct{ KeySpec, KeyUsage, Description, Policy string }

var keySpecPattern = newPattern(`^(ECC_NIST_P(256|384|521)|RSA_(2048|3072|4096))$`)

func (s *Server) createKey(who caller, in createKeyInput) (any, *apiError) {
	if err := who.require("kms:CreateKey", "*"); err != nil {
		return nil, err
	}
	if !keySpecPattern.MatchString(in.KeySpec) {
		return nil, validationError("The local AWS supports only a KeySpec of ECC_NIST_P256, P384, P521 or RSA_2048, 3072, 4096")
	}
	if in.KeyUsage != "SIGN_VERIFY" && (in.KeyUsage != "ENCRYPT_DECRYPT" || !strings.HasPrefix(in.KeySpec, "RSA")) {
		return nil, validationError("KeyUsage %q is not compatible with KeySpec %s.", in.KeyUsage, in.KeySpec)
	}
	policy, malformed := parseResourcePolicy(in.Policy)
	if in.Policy != "" && malformed != nil {
		return nil, newError(http.StatusBadRequest, "MalformedPolicyDocumentException", "%s", malformed)
	}
	return map[string]any{"KeyMetadata": s.addKey(who.account, who.region, in, policy)}, nil
}

func (s *Server) addKey(account, region string, in createKeyInput, policy resourcePolicy) kmsKey {
	key := kmsKey{
		KeyID: uuid.NewV4().String(), Account: account, Description: in.Description, KeySpec: in.KeySpec, KeyUsage: in.KeyUsage,
		KeyState: "Enabled", Enabled: true, CreationDate: epoch{s.now()}, policy: policy,
	}
	key.Arn = kmsPrefix(account, region) + "key/" + key.KeyID
	if key.signer, key.SigningAlgorithms = generateKey(in.KeySpec); in.KeyUsage != "SIGN_VERIFY" {
		key.SigningAlgorithms = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys[key.Arn] = new(key)
	return key
}

func kmsPrefix(account, region string) string { return "arn:aws:kms:" + region + ":" + account + ":" }

// key returns a copy of the key with an ID, an alias or the ARN of either, if the caller may perform the action on it.
func (s *Server) key(who caller, action, id string) (kmsKey, *apiError) {
	arn := id
	if prefix := kmsPrefix(who.account, who.region); strings.HasPrefix(id, "alias/") {
		arn = prefix + id
	} else if !strings.HasPrefix(id, "arn:") {
		arn = prefix + "key/" + id
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	key := s.keys[arn]
	if key == nil || !strings.HasPrefix(arn, kmsPrefix(key.Account, who.region)) {
		return kmsKey{}, newError(http.StatusBadRequest, "NotFoundException", "Key '%s' does not exist", arn)
	}
	if key.Account != who.account {
		return kmsKey{}, accessDenied(who.principal, action, key.Arn)
	}
	return *key, who.requireOn(key.policy, nil, action, key.Arn)
}

func (s *Server) enabledKey(who caller, action, id string) (kmsKey, *apiError) {
	key, err := s.key(who, action, id)
	if err == nil && !key.Enabled {
		err = newError(http.StatusBadRequest, "DisabledException", "%s is disabled.", key.Arn)
	}
	return key, err
}

type keyInput struct{ KeyID string }

func (s *Server) describeKey(who caller, in keyInput) (any, *apiError) {
	key, err := s.key(who, "kms:DescribeKey", in.KeyID)
	return map[string]any{"KeyMetadata": key}, err
}

func setKeyState(action, state string) jsonAction {
	return with(func(s *Server, who caller, in keyInput) (any, *apiError) {
		key, err := s.key(who, action, in.KeyID)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.keys[key.Arn].KeyState, s.keys[key.Arn].Enabled = state, state == "Enabled"
		return struct{}{}, nil
	})
}

var aliasPattern = newPattern(`^alias/[a-zA-Z0-9/_-]{1,250}$`)

func setAlias(action string, update bool) jsonAction {
	return with(func(s *Server, who caller, in struct{ AliasName, TargetKeyID string }) (any, *apiError) {
		if !aliasPattern.MatchString(in.AliasName) {
			return nil, validationError("AliasName %q must be alias/ and a name", in.AliasName)
		}
		key, err := s.key(who, action, in.TargetKeyID)
		if err != nil {
			return nil, err
		}
		arn := kmsPrefix(who.account, who.region) + in.AliasName
		s.mu.Lock()
		defer s.mu.Unlock()
		if exists := s.keys[arn] != nil; exists && !update {
			return nil, newError(http.StatusBadRequest, "AlreadyExistsException", "An alias with the name %s already exists", arn)
		} else if !exists && update {
			return nil, newError(http.StatusBadRequest, "NotFoundException", "Alias %s is not found.", arn)
		}
		s.keys[arn] = s.keys[key.Arn]
		return struct{}{}, nil
	})
}

func (s *Server) getPublicKey(who caller, in keyInput) (any, *apiError) {
	key, err := s.enabledKey(who, "kms:GetPublicKey", in.KeyID)
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"KeyId": key.Arn, "KeySpec": key.KeySpec, "KeyUsage": key.KeyUsage, "SigningAlgorithms": key.SigningAlgorithms,
		"PublicKey": must(x509.MarshalPKIXPublicKey(key.signer.Public())),
	}, nil
}

type signInput struct {
	KeyID, MessageType, SigningAlgorithm string
	Message                              []byte
	DryRun                               bool
}

func (s *Server) signMessage(who caller, in signInput) (any, *apiError) {
	key, err := s.enabledKey(who, "kms:Sign", in.KeyID)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(key.SigningAlgorithms, in.SigningAlgorithm) {
		return nil, newError(http.StatusBadRequest, "InvalidKeyUsageException", "%s does not support %q.", key.Arn, in.SigningAlgorithm)
	}
	_, bits, _ := strings.Cut(in.SigningAlgorithm, "SHA_")
	hash := map[string]crypto.Hash{"256": crypto.SHA256, "384": crypto.SHA384, "512": crypto.SHA512}[bits]
	var signature []byte
	switch {
	case len(in.Message) == 0 || len(in.Message) > maxSignedMessage:
		return nil, validationError("Message must have 1 to %d bytes", maxSignedMessage)
	case in.MessageType == "" || in.MessageType == "RAW":
		signature = must(crypto.SignMessage(key.signer, rand.Reader, in.Message, hash))
	case in.MessageType == "DIGEST" && len(in.Message) == hash.Size():
		signature = must(key.signer.Sign(rand.Reader, in.Message, hash))
	default:
		return nil, validationError("MessageType must be RAW, or DIGEST with a Message of %d bytes", hash.Size())
	}
	if in.DryRun {
		return nil, newError(http.StatusBadRequest, "DryRunOperationException", "The request is valid, and DryRun is set.")
	}
	return map[string]any{"KeyId": key.Arn, "Signature": signature, "SigningAlgorithm": in.SigningAlgorithm}, nil
}
