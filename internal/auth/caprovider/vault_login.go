package caprovider

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// Unless configured otherwise, Vault verifies logins at the global endpoint of STS.
const (
	globalRegion = "us-east-1"
	globalSTS    = "https://sts.amazonaws.com"
)

// withToken calls use with a client for the namespace of RootPKIPath. A login's token is revoked afterwards, so none needs renewal.
func (v *vault) withToken(ctx context.Context, use func(vaultClient) error) error {
	c, err := v.newClient()
	if err != nil {
		return err
	}
	if v.token == "" {
		if c.token, err = v.login(ctx, c); err != nil {
			return fmt.Errorf("log in to Vault with %s: %w", v.method.kind, err)
		}
		defer func() { _, _ = c.write(ctx, "auth/token/revoke-self", nil) }() // otherwise it expires
	}
	pki := c
	pki.namespace = v.rootNamespace
	return use(pki)
}

func (v *vault) login(ctx context.Context, c vaultClient) (logging.Secret, error) {
	credentials := v.appRoleCredentials
	if v.method.kind == "aws" {
		credentials = v.awsCredentials
	}
	input, err := credentials(ctx)
	if err != nil {
		return "", err
	}
	secretID, _ := input["secret_id"].(string)
	c.secretID = logging.Secret(secretID)
	output, err := c.send(ctx, http.MethodPost, "auth/"+v.method.mountPath+"/login", input)
	if hasStatus(err, http.StatusForbidden, "") {
		err = fmt.Errorf("%w; check AuthMethod.MountPath, and whether failed logins have locked the role", err)
	} else if err == nil && output.Auth.Token == "" {
		err = invalid("the response has no token")
	}
	return logging.Secret(output.Auth.Token), err
}

func (v *vault) appRoleCredentials(context.Context) (object, error) {
	m := v.method
	roleID, roleErr := v.readSecret("role_id_file_path", m.roleIDFile, textfile.Decode)
	secretID, secretErr := v.readSecret("secret_id_file_path", m.secretIDFile, textfile.Decode)
	return object{"role_id": cmp.Or(roleID, m.roleID), "secret_id": cmp.Or(secretID, m.secretID.Reveal())}, cmp.Or(roleErr, secretErr)
}

// awsCredentials returns a signed GetCallerIdentity request, which Vault accepts in the format of Consul's bearer token.
func (v *vault) awsCredentials(ctx context.Context) (object, error) {
	if err := v.requireTrustedAddress("AuthMethod"); err != nil {
		return nil, err
	}
	in := awsiam.BearerInput{Region: v.method.region, ServerIDHeader: "X-Vault-AWS-IAM-Server-ID", ServerIDHeaderValue: v.method.serverID}
	switch in.Region {
	case globalRegion:
		in.STSEndpoint = globalSTS
	case "auto":
		in.Region = ""
	}
	bearer, err := awsiam.NewBearerToken(ctx, in)
	if err != nil {
		return nil, err
	}
	input := object{"role": v.method.role}
	return input, json.Unmarshal([]byte(bearer.Reveal()), &input)
}
