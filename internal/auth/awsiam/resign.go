package awsiam

import (
	"context"
	"encoding/base64"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
)

// Resign returns a bearer token with the content of an earlier one, possibly from another program, signed now with the
// current credentials. It calls AWS only for a web identity token. It returns errs.Invalid if the earlier token is not
// an AWS bearer token.
func Resign(ctx context.Context, earlier logging.Secret) (logging.Secret, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	if c, err := jwt.ParseUnverified(earlier); err == nil {
		own, _ := c.All[awsClaims].(map[string]any)
		region, _ := own["source_region"].(string)
		if len(c.Audience) != 1 || !strings.HasPrefix(c.Audience[0], audiencePrefix) || region == "" {
			return "", errs.New(errs.Invalid, "not an AWS IAM bearer token")
		}
		return NewWebIdentityToken(ctx, BearerInput{Region: region}, c.Audience[0])
	}
	b, err := readBearer([]byte(earlier.Reveal()))
	if err != nil {
		return "", errs.Errorf(errs.Invalid, "not an AWS IAM bearer token: %w", err)
	}
	cfg, err := loadConfig(ctx, BearerInput{Region: b.region, STSEndpoint: b.stsURL})
	if err != nil {
		return "", err
	}
	if b.creds, err = cfg.Credentials.Retrieve(ctx); err != nil {
		return "", errs.Errorf(errs.Unavailable, "no AWS credentials found: %w", err)
	}
	b.kind, b.at, b.nonce = kindOf(cfg), time.Now(), uuid.New()
	return b.build(ctx)
}

// readBearer returns a builder for a token with the same content as data.
func readBearer(data []byte) (b bearerBuilder, err error) {
	if len(data) > maxBearer {
		return b, errs.New(errs.Invalid, "too long")
	}
	var outer bearerToken
	if err := decodeJSON(data, &outer); err != nil {
		return b, err
	}
	target, err := base64.StdEncoding.DecodeString(outer.URL)
	if err != nil {
		return b, err
	}
	text, err := base64.StdEncoding.DecodeString(outer.Headers)
	if err != nil {
		return b, err
	}
	h, err := decodeHeaders(text)
	if err != nil {
		return b, err
	}
	signed, err := parseAuthorization(h)
	if err != nil {
		return b, err
	}
	b.stsURL, b.region = string(target), signed.region
	if len(h[canonical(serverIDHeader)]) > 0 {
		b.serverID = h[canonical(serverIDHeader)][0]
	}
	if len(h[canonical(entityBodyHeader)]) == 0 {
		return b, nil
	}
	form, err := parseForm(h[canonical(entityBodyHeader)][0])
	if err != nil {
		return b, err
	}
	for kind, field := range map[string]string{"role": "RoleName", "user": "UserName"} {
		if names := valuesOf(form, field); len(names) > 0 {
			b.entity = &principal{kind: kind, name: names[0]}
		}
	}
	return b, nil
}
