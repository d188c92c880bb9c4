package awsiam

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// TestBearerToken_Golden compares a whole token byte by byte.
func TestBearerToken_Golden(t *testing.T) {
	b := bearerBuilder{
		creds:    aws.Credentials{AccessKeyID: "AKIAEXAMPLEKEY000001", SecretAccessKey: "exampleSecretKeyForTestVectorsOnly000001"},
		region:   "us-west-2",
		serverID: "consul.test",
		entity:   &principal{partition: "aws", account: "123456789012", kind: "role", name: "ecs-task-web"},
		at:       time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC),
	}
	secret, err := b.build(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	token := secret.Reveal()
	if len(token) != 1854 {
		t.Errorf("the token is %d bytes long, want 1854", len(token))
	}
	sum := sha256.Sum256([]byte(token))
	if got, want := hex.EncodeToString(sum[:]), "62a4e68b2be1284187e0de3f7ce09403c6fc2f5cea1ed0bb87d70036c6bcfca6"; got != want {
		t.Errorf("sha256 of the token is %s, want %s", got, want)
	}
	if !strings.HasSuffix(token, `"iam_request_url":"aHR0cHM6Ly9zdHMudXMtd2VzdC0yLmFtYXpvbmF3cy5jb20v"}`) {
		t.Errorf("the token ends with %q", token[len(token)-80:])
	}
}

// Local servers and test suites use access key IDs such as fake-key-id.
func TestAuthorization_AccessKeyID(t *testing.T) {
	for id, want := range map[string]bool{"AKIAEXAMPLEKEY000001": true, "fake-key-id": true, "a_b": true, "": false, "a b": false, "a+b": false, "a\nb": false} {
		text := "AWS4-HMAC-SHA256 Credential=" + id + "/20300102/us-east-1/sts/aws4_request, SignedHeaders=host, Signature=" + strings.Repeat("0", 64)
		if _, ok := splitAuthorization(text); ok != want {
			t.Errorf("%q is accepted: %v", id, ok)
		}
	}
}
