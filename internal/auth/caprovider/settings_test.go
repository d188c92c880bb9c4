package caprovider

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
)

const secret = "a-secret-of-the-test"

func open(t *testing.T, provider, members string) (r trial) {
	var settings object
	if err := json.Unmarshal([]byte("{"+strings.ReplaceAll(members, "SECRET", secret)+"}"), &settings); err != nil {
		t.Fatal(err)
	}
	r.provider, r.err = Open(provider, settings)
	return r
}

const (
	vaultPlace = `"Address": "https://127.0.0.1:1", "RootPKIPath": "pki", `
	vaultToken = vaultPlace + `"Token": "SECRET", `
)

func TestOpen_InvalidSettings(t *testing.T) {
	for _, tc := range [][3]string{
		{"aws-kms", ``, "KeyID must be"},
		{"aws-kms", `"KeyID": 1`, "KeyID must be a string"},
		{"aws-kms", `"KeyID": "arn:aws:kms:a.example/:123456789012:key/1"`, "KeyID must be"},
		{"aws-kms", `"KeyID": "1", "Region": "eu-west-1"`, `unknown key "Region"`},
		{"aws-pca", `"DeleteOnExit": true`, "DeleteOnExit must be false"},
		{"aws-pca", ``, "do not create a Private CA"},
		{"aws-pca", `"ExistingARN": "arn:aws:kms:eu-west-1:123456789012:key/1"`, "ExistingARN must be"},
		{"vault", vaultToken + `"Address": "vault:8200"`, "Address must be"},
		{"vault", vaultToken + `"Address": "https://user:SECRET@vault"`, "Address must be"},
		{"vault", vaultToken + `"RootPKIPath": "/"`, "RootPKIPath is required"},
		{"vault", vaultToken + `"RootPKIPath": "pki/../sys"`, "RootPKIPath must be"},
		{"vault", vaultToken + `"RootPKIPath": "sys/seal?"`, "RootPKIPath must be"},
		{"vault", vaultToken + `"Token": "SECRET\nx"`, "Token must be"},
		{"vault", vaultToken + `"Address": "http://vault", "CAFile": "ca.pem"`, "no effect"},
		{"vault", vaultToken + `"TLSSkipVerify": "true", "CAFile": "ca.pem"`, "no effect"},
		{"vault", vaultToken + `"TLSSkipVerify": "perhaps"`, "true or false"},
		{"vault", vaultToken + `"KeyFile": "key.pem"`, "together"},
		{"vault", vaultToken + `"AuthMethod": {"Type": "aws"}`, "either Token or AuthMethod"},
		{"vault", vaultPlace + `"AuthMethod": null`, "either Token or AuthMethod"},
		{"vault", vaultPlace + `"AuthMethod": {"Type": "kubernetes"}`, "approle or aws"},
		{"vault", vaultPlace + `"AuthMethod": {"Type": "aws", "type": "aws"}`, "duplicate key"},
		{"vault", vaultPlace + `"AuthMethod": {"Type": "aws", "Params": {"type": "ec2"}}`, "must be iam"},
		{"vault", vaultPlace + `"AuthMethod": {"Type": "aws", "Params": {"secret_key": "SECRET"}}`, "AuthMethod.Params.secret_key"},
		{"vault", vaultPlace + `"AuthMethod": {"Type": "approle", "Params": {"secret_id": "SECRET"}}`, "role_id"},
	} {
		open(t, tc[0], tc[1]).fails(t, errs.Invalid, tc[2])
	}
}

func TestPublicSettings(t *testing.T) {
	for members, want := range map[string]string{
		`"to_KEN": "SECRET"`: ``,
		`"auth_method": [{"type": "approle", "params": [{"RoleID": "SECRET", "secret_id": "SECRET"}]}]`: `,"auth_method":` +
			`{"params":{},"type":"approle"}`,
	} {
		result := open(t, "vault", vaultPlace+members)
		if result.err != nil {
			t.Fatal(result.err)
		}
		want = `{"Address":"https://127.0.0.1:1","RootPKIPath":"pki"` + want + "}"
		if got, _ := json.Marshal(result.provider.PublicSettings()); string(got) != want {
			t.Errorf("PublicSettings() = %s, want %s", got, want)
		}
	}
}
