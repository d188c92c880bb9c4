package awsapi

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

// SecretReader reads secrets from Secrets Manager and SSM by ARN.
type SecretReader struct {
	// Open returns the client of a service, such as ssm.
	Open func(ctx context.Context, region, service string) (*Service, error)

	clients map[string]*Service // by service and region
}

// Read returns the value of a secret in Secrets Manager or of an SSM parameter. As in a task definition, the ARN of a
// secret may end in :json-key:version-stage:version-id.
func (s *SecretReader) Read(ctx context.Context, arn string) (logging.Secret, error) {
	parts := strings.SplitN(arn, ":", 6)
	if len(parts) != 6 || parts[0] != "arn" || parts[3] == "" {
		return "", errs.Errorf(errs.Invalid, "%q is not the ARN of a Secrets Manager secret or an SSM parameter", arn)
	}
	switch parts[2] {
	case "secretsmanager":
		return s.secret(ctx, parts[3], arn)
	case "ssm":
		return s.parameter(ctx, parts[3], arn)
	}
	return "", errs.Errorf(errs.Invalid, "%q is not the ARN of a Secrets Manager secret or an SSM parameter", arn)
}

func (s *SecretReader) secret(ctx context.Context, region, arn string) (logging.Secret, error) {
	a, err := s.api(ctx, region, "secretsmanager")
	if err != nil {
		return "", err
	}
	parts := strings.Split(arn, ":") // the ARN itself has seven parts
	in, key := map[string]any{"SecretId": strings.Join(parts[:min(7, len(parts))], ":")}, ""
	for i, extra := range parts[min(7, len(parts)):] {
		switch {
		case extra == "":
		case i == 0:
			key = extra
		case i == 1:
			in["VersionStage"] = extra
		case i == 2:
			in["VersionId"] = extra
		default:
			return "", errs.Errorf(errs.Invalid,
				"%s: too many fields after the secret name; the format is NAME:JSON-KEY:VERSION-STAGE:VERSION-ID", arn)
		}
	}
	var out struct{ SecretString string }
	if err := a.JSON(ctx, "secretsmanager.GetSecretValue", in, &out); err != nil {
		return "", err
	}
	if out.SecretString == "" {
		return "", errs.Errorf(errs.Invalid, "secret %s is empty or binary; store a string value", arn)
	}
	if key == "" {
		return logging.Secret(out.SecretString), nil
	}
	var object map[string]any
	if json.Unmarshal([]byte(out.SecretString), &object) != nil { // the error text could contain a part of the secret
		return "", errs.Errorf(errs.Invalid, "%s: the secret is not a JSON object", arn)
	}
	value, ok := object[key].(string)
	if !ok || value == "" {
		return "", errs.Errorf(errs.Invalid, "%s: the secret has no string value for the JSON key %q", arn, key)
	}
	return logging.Secret(value), nil
}

func (s *SecretReader) parameter(ctx context.Context, region, arn string) (logging.Secret, error) {
	a, err := s.api(ctx, region, "ssm")
	if err != nil {
		return "", err
	}
	var out struct {
		Parameter struct{ Value string }
	}
	if err := a.JSON(ctx, SSM+"GetParameter", map[string]any{"Name": arn, "WithDecryption": true}, &out); err != nil {
		return "", err
	}
	if out.Parameter.Value == "" {
		return "", errs.Errorf(errs.Invalid, "parameter %s is empty", arn)
	}
	return logging.Secret(out.Parameter.Value), nil
}

func (s *SecretReader) api(ctx context.Context, region, service string) (*Service, error) {
	key := service + " " + region
	if a := s.clients[key]; a != nil {
		return a, nil
	}
	a, err := s.Open(ctx, region, service)
	if err != nil {
		return nil, err
	}
	if s.clients == nil {
		s.clients = map[string]*Service{}
	}
	s.clients[key] = a
	return a, nil
}
