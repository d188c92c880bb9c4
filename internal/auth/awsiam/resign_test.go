package awsiam

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/lib/logging"
)

func nonceOf(t *testing.T, bearer logging.Secret) string {
	t.Helper()
	const nonceHeader = "Amz-Sdk-Invocation-Id"
	var outer struct {
		Headers []byte `json:"iam_request_headers"`
	}
	var h http.Header
	if json.Unmarshal([]byte(bearer.Reveal()), &outer) != nil || json.Unmarshal(outer.Headers, &h) != nil || h.Get(nonceHeader) == "" {
		t.Fatal("the bearer token has no nonce")
	}
	return h.Get(nonceHeader)
}

// Credentials of a task change every few hours, and signatures are valid for minutes, so tokens must be signed again.
func TestResign_SameContent(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "AKIALATER")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "later")
	now := time.Now()
	for _, tc := range []struct {
		name string
		b    bearerBuilder
	}{
		{"a role", bearerBuilder{region: "us-west-2", serverID: "consul.test", entity: &principal{partition: "aws", account: "123456789012", kind: "role", name: "web"}}},
		{"a user in another part of AWS", bearerBuilder{region: "cn-north-1", entity: &principal{kind: "user", name: "ann"}}},
		{"no entity, custom endpoint", bearerBuilder{region: "eu-west-1", stsURL: "https://sts.example.com/"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.b.creds, tc.b.at = aws.Credentials{AccessKeyID: "AKIAEARLIER", SecretAccessKey: "earlier", SessionToken: "old"}, now.Add(-time.Hour)
			earlier, err := tc.b.build(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			later, err := Resign(t.Context(), earlier)
			if err != nil {
				t.Fatal(err)
			}
			tc.b.creds = aws.Credentials{AccessKeyID: "AKIALATER", SecretAccessKey: "later"}
			tc.b.nonce = nonceOf(t, later)
			// The signing time is between now and the end of the call.
			for tc.b.at = now; !tc.b.at.After(time.Now().Add(time.Second)); tc.b.at = tc.b.at.Add(time.Second) {
				want, err := tc.b.build(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if later.Equal(want) {
					return
				}
			}
			t.Error("the token that was signed again says something else")
		})
	}
	for _, other := range []string{"", "{}", "a JWT", `{"iam_request_url":"aHR0cHM6Ly8=","iam_request_headers":"e30="}`} {
		if _, err := Resign(t.Context(), logging.Secret(other)); err == nil {
			t.Errorf("%q was signed", other)
		}
	}
}
