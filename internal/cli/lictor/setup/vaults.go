package setup

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
	smtypes "github.com/aws/aws-sdk-go-v2/service/secretsmanager/types"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
)

// maxSecret is the size limit of each store in bytes.
var maxSecret = map[string]int{secretsManager: 64 << 10, parameterStore: 8 << 10}

type secretsManagerStore struct{ client *secretsmanager.Client }

func (v *secretsManagerStore) get(ctx context.Context, name string) (*storedSecret, error) {
	out, err := v.client.GetSecretValue(ctx, &secretsmanager.GetSecretValueInput{SecretId: &name})
	if err == nil {
		return &storedSecret{value: logging.Secret(aws.ToString(out.SecretString))}, nil
	}
	var missing *smtypes.ResourceNotFoundException // without the secret or without a value
	var state *smtypes.InvalidRequestException     // for example a deleted secret
	if !errors.As(err, &missing) && !errors.As(err, &state) {
		return nil, err
	}
	about, err2 := v.client.DescribeSecret(ctx, &secretsmanager.DescribeSecretInput{SecretId: &name})
	switch {
	case errors.As(err2, &missing):
		return nil, nil
	case err2 != nil:
		return nil, err2
	case state != nil && about.DeletedDate == nil:
		return nil, err
	}
	return &storedSecret{deleted: about.DeletedDate != nil}, nil
}

func (v *secretsManagerStore) create(ctx context.Context, name string, value logging.Secret) error {
	_, err := v.client.CreateSecret(ctx, &secretsmanager.CreateSecretInput{Name: &name, SecretString: aws.String(value.Reveal())})
	return err
}

func (v *secretsManagerStore) set(ctx context.Context, name string, value logging.Secret) error {
	_, err := v.client.PutSecretValue(ctx, &secretsmanager.PutSecretValueInput{SecretId: &name, SecretString: aws.String(value.Reveal())})
	return err
}

func (v *secretsManagerStore) restore(ctx context.Context, name string) error {
	_, err := v.client.RestoreSecret(ctx, &secretsmanager.RestoreSecretInput{SecretId: &name})
	return err
}

func (v *secretsManagerStore) remove(ctx context.Context, name string) error {
	_, err := v.client.DeleteSecret(ctx, &secretsmanager.DeleteSecretInput{SecretId: &name})
	return err
}

type parameterStoreClient struct{ ssm *awsapi.Service }

func (v *parameterStoreClient) get(ctx context.Context, name string) (*storedSecret, error) {
	var out struct {
		Parameter struct{ Value string }
	}
	err := v.ssm.JSON(ctx, awsapi.SSM+"GetParameter", map[string]any{"Name": name, "WithDecryption": true}, &out)
	if lictor.IsErrorCode(err, "ParameterNotFound") {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &storedSecret{value: logging.Secret(out.Parameter.Value)}, nil
}

func (v *parameterStoreClient) create(ctx context.Context, name string, value logging.Secret) error {
	return v.put(ctx, map[string]any{"Name": name, "Value": value.Reveal(), "Type": "SecureString"})
}

// set does not send the parameter's type, which AWS cannot change.
func (v *parameterStoreClient) set(ctx context.Context, name string, value logging.Secret) error {
	return v.put(ctx, map[string]any{"Name": name, "Value": value.Reveal(), "Overwrite": true})
}

// put lets AWS select the tier: the free one is limited to 4 KiB.
func (v *parameterStoreClient) put(ctx context.Context, in map[string]any) error {
	in["Tier"] = "Intelligent-Tiering"
	return v.ssm.JSON(ctx, awsapi.SSM+"PutParameter", in, new(struct{}))
}

// restore is not supported: deleted parameters cannot be restored.
func (v *parameterStoreClient) restore(context.Context, string) error { return errors.ErrUnsupported }

func (v *parameterStoreClient) remove(ctx context.Context, name string) error {
	return v.ssm.JSON(ctx, awsapi.SSM+"DeleteParameter", map[string]any{"Name": name}, new(struct{}))
}
