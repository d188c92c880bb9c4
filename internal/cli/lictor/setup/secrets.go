package setup

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
)

const gossipKey = "gossip-key"

// secret is a secret that tasks need: the suffix of its name, and the file with its value.
type secret struct{ suffix, file string }

func (s *Secrets) list() []secret {
	all := []secret{{"ca-cert", s.CAFile}, {"https-ca-cert", s.HTTPSCAFile}, {gossipKey, s.GossipKeyFile}}
	return slices.DeleteFunc(all, func(one secret) bool { return one.file == "" })
}

func (s secret) read() ([]byte, error) {
	if s.suffix == gossipKey {
		return textfile.Read(s.file)
	}
	return textfile.ReadPEM(s.file)
}

// check returns an error if the file has the wrong kind of content, for example a private key: every task can read the
// secret.
func (s secret) check(content []byte) error {
	text := strings.TrimSpace(string(content))
	switch {
	case strings.Contains(text, "PRIVATE KEY-----"):
		return fmt.Errorf("%s contains a private key, and every task can read the secret %s: use a file with only the certificate", s.file,
			s.suffix)
	case text == "":
		return fmt.Errorf("%s is empty", s.file)
	case s.suffix != gossipKey && !strings.Contains(text, "-----BEGIN CERTIFICATE-----"):
		return fmt.Errorf("%s contains no PEM certificate", s.file)
	}
	if s.suffix == gossipKey {
		if key, err := base64.StdEncoding.DecodeString(text); err != nil || !slices.Contains([]int{16, 24, 32}, len(key)) {
			return fmt.Errorf("%s contains no gossip key: create one with consul keygen", s.file)
		}
	}
	return nil
}

// checkSecrets checks the files for Terraform that exist already.
func (f *SetupFile) checkSecrets() error {
	if f.Secrets == nil {
		return nil
	}
	for _, one := range f.Secrets.list() {
		content, err := one.read()
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err == nil {
			err = one.check(content)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Secrets) nameOf(one secret) string { return s.Prefix + "-" + one.suffix }

// secretStore is a store for secrets. get returns nil if the secret does not exist.
type secretStore interface {
	get(ctx context.Context, name string) (*storedSecret, error)
	create(ctx context.Context, name string, value logging.Secret) error
	set(ctx context.Context, name string, value logging.Secret) error
	restore(ctx context.Context, name string) error
	remove(ctx context.Context, name string) error
}

// storedSecret is an existing secret.
type storedSecret struct {
	value   logging.Secret // "" without a value
	deleted bool           // the name is reserved for some days, in which the secret can be restored
}

func (f *SetupFile) secretStore(ctx context.Context) (secretStore, error) {
	cfg, err := f.loadAWS(ctx, f.Region)
	if errors.Is(err, awscreds.ErrNoRegion) {
		return nil, errors.New("region: required for secrets: set it in the file or in AWS_REGION")
	}
	if err != nil {
		return nil, err
	}
	if f.Secrets.Store == parameterStore {
		store, err := awsapi.New(ctx, cfg, "ssm", "")
		return &parameterStoreClient{store}, err
	}
	return &secretsManagerStore{secretsmanager.NewFromConfig(cfg)}, nil
}

// change is a difference in ACL objects or secrets, with a function that removes the difference.
type change struct {
	sign    string // + ~ -
	text    string
	details []string
	apply   func(context.Context) error
}

// planSecrets compares the files with the stored secrets. Values are never printed.
func (f *SetupFile) planSecrets(ctx context.Context, destroy bool) ([]change, error) {
	if f.Secrets == nil {
		return nil, nil
	}
	v, err := f.secretStore(ctx)
	if err != nil {
		return nil, err
	}
	var plan []change
	for _, one := range f.Secrets.list() {
		name := f.Secrets.nameOf(one)
		have, err := v.get(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("cannot read secret %q: %w", name, err)
		}
		if destroy {
			if have != nil && !have.deleted {
				plan = append(plan, change{"-", fmt.Sprintf("delete secret %q", name), nil, func(ctx context.Context) error { return v.remove(ctx, name) }})
			}
			continue
		}
		content, err := one.read()
		if err != nil {
			return nil, err
		}
		if err := one.check(content); err != nil {
			return nil, err
		}
		want := logging.Secret(strings.TrimSpace(string(content)))
		switch most := maxSecret[f.Secrets.Store]; {
		case len(want) > most:
			return nil, fmt.Errorf("%s has %d bytes, but secrets.store %q allows at most %d", one.file, len(want), f.Secrets.Store, most)
		case have != nil && have.deleted:
			details := []string{"the secret is scheduled for deletion; it will be restored and set to the contents of " + one.file}
			plan = append(plan, change{"+", fmt.Sprintf("restore secret %q", name), details, func(ctx context.Context) error {
				if err := v.restore(ctx, name); err != nil {
					return err
				}
				return v.set(ctx, name, want)
			}})
		case have == nil:
			plan = append(plan, change{"+", fmt.Sprintf("create secret %q", name), []string{"from " + one.file}, func(ctx context.Context) error { return v.create(ctx, name, want) }})
		case !have.value.Equal(want):
			plan = append(plan, change{"~", fmt.Sprintf("update secret %q", name), []string{"it differs from " + one.file}, func(ctx context.Context) error { return v.set(ctx, name, want) }})
		}
	}
	return plan, nil
}
