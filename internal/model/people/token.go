package people

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// Describe returns the description of a person's token. It contains nothing that the client has supplied.
func Describe(caller Entity, roles []string) string {
	return caller.Principal() + " as " + Title(roles) + ": " + caller.ARN()
}

// ParseDescription splits a result of Describe into a label, such as "alice (Ops) as viewer", and the IAM role or user.
func ParseDescription(description string) (label string, caller Entity, ok bool) {
	label, arn, _ := strings.Cut(description, ": ")
	caller, err := ParseARN(arn)
	return label, caller, err == nil
}

// TokenProof shows that a server knows the secret of a token, without revealing it.
type TokenProof struct {
	Proof string `json:",omitempty"` // HMAC-SHA256 of the nonce with the secret as key, in hex; absent for an unknown token
}

// Prove returns the proof for a nonce of the client.
func Prove(secret, nonce string) TokenProof {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(nonce))
	return TokenProof{hex.EncodeToString(mac.Sum(nil))}
}
