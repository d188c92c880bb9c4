// Package awscreds finds the AWS credentials of the commands that a person runs. They all have the same options, the same prompt for
// an MFA code, and the same advice after an expired session. Programs in tasks have a role, and use the SDK's default chain.
package awscreds

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/smithy-go/logging"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/shellquote"
)

// Errors of Config and Load. Any other error is about the configuration.
var (
	ErrNoCredentials = errors.New("no AWS credentials found")
	ErrNoRegion      = errors.New("no region: set AWS_REGION or -region")
)

// lictor connect passes its options to our commands inside it. AWS's own variables would also move Terraform to another account.
const (
	profileVariable = "LICTOR_AWS_PROFILE"
	regionVariable  = "LICTOR_AWS_REGION"
)

// Options select the credentials and the region. The zero value selects those of the environment.
type Options struct {
	Profile, Region string
	DefaultRegion   string // applies if nothing else names one

	AccessKeyID, SecretAccessKey, SessionToken string // replace the credentials of the profile
}

// Register registers -profile and -region.
func (o *Options) Register(fs *flag.FlagSet) {
	o.RegisterProfile(fs, "profile")
	fs.StringVar(&o.Region, "region", "", "The AWS `region` (env: AWS_REGION; default: the region of the profile)")
}

// RegisterProfile registers the flag for the profile, for a command that has its own for the region.
func (o *Options) RegisterProfile(fs *flag.FlagSet, name string) {
	fs.StringVar(&o.Profile, name, "", "The `name` of the AWS profile (env: AWS_PROFILE)")
}

// Load returns a configuration that has a region and credentials.
func (o Options) Load(ctx context.Context, env *command.Env) (aws.Config, error) {
	config, err := o.Config(ctx, env)
	if err != nil {
		return config, err
	}
	if config.Region == "" {
		return config, ErrNoRegion
	}
	return config, retrieve(ctx, config)
}

// Config returns a configuration that may lack a region, and looks for credentials when they are first used. But a profile with MFA
// gets its session now, so ctx must leave time to type the code. There is no prompt later, when env.In may belong to another program.
func (o Options) Config(ctx context.Context, env *command.Env) (aws.Config, error) {
	mfa := &mfaSessions{}
	config, err := o.read(ctx, mfa)
	if err != nil || !mfa.required {
		return config, err
	}
	if config.Region == "" { // STS would not get the code
		return config, ErrNoRegion
	}
	mfa.prompt.Store(env)
	defer mfa.prompt.Store(nil)
	return config, retrieve(ctx, config)
}

// ConfiguredRegion returns the region, or "". It needs no credentials.
func (o Options) ConfiguredRegion(ctx context.Context) string {
	config, _ := o.read(ctx, &mfaSessions{}) // Config reports the error
	return config.Region
}

// Loader returns Load for a command that may need AWS several times or never. The credentials are found once. An empty region is the
// configured one.
func (o Options) Loader(env *command.Env) func(ctx context.Context, region string) (aws.Config, error) {
	var (
		once   sync.Once
		loaded aws.Config
		err    error
	)
	return func(ctx context.Context, region string) (aws.Config, error) {
		once.Do(func() {
			first := o
			first.Region = cmp.Or(region, o.Region)
			loaded, err = first.Load(ctx, env)
		})
		config := loaded.Copy()
		if config.Region = region; region == "" {
			config.Region = o.ConfiguredRegion(ctx)
		}
		return config, err
	}
}

// Variables returns the variables with which the commands of a child process select the same profile and region.
func (o Options) Variables() []string {
	o = o.inherit()
	return []string{profileVariable + "=" + o.Profile, regionVariable + "=" + o.Region}
}

// inherit adds the options of a surrounding lictor connect, where neither a flag nor a variable of AWS selects something.
func (o Options) inherit() Options {
	if o.Profile != "" {
		return o
	}
	anySet := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return os.Getenv(name) != "" })
	}
	if !anySet("AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE") {
		o.Profile = os.Getenv(profileVariable)
	}
	if !anySet("AWS_REGION", "AWS_DEFAULT_REGION") {
		o.Region = cmp.Or(o.Region, os.Getenv(regionVariable))
	}
	return o
}

// read reads the variables and the files, and sends no request.
func (o Options) read(ctx context.Context, mfa *mfaSessions) (aws.Config, error) {
	o = o.inherit()
	endpoint := &roleEndpoint{}
	options := []func(*awsconfig.LoadOptions) error{
		awsconfig.WithSharedConfigProfile(o.Profile),
		awsconfig.WithRegion(o.Region),
		awsconfig.WithDefaultRegion(o.DefaultRegion),
		awsconfig.WithAssumeRoleCredentialOptions(func(role *stscreds.AssumeRoleOptions) {
			endpoint.configureRole(role)
			mfa.configure(role)
		}),
		awsconfig.WithWebIdentityRoleCredentialOptions(endpoint.configureWebIdentity),
		awsconfig.WithLogger(logging.Nop{}), // errors contain the reason
	}
	if o.AccessKeyID != "" {
		keys := credentials.NewStaticCredentialsProvider(o.AccessKeyID, o.SecretAccessKey, o.SessionToken)
		options = append(options, awsconfig.WithCredentialsProvider(keys))
	}
	config, err := awsconfig.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return config, fmt.Errorf("cannot load the AWS configuration: %w", err)
	}
	endpoint.url = config.BaseEndpoint

	if login := ssoLogin(config); login != "" {
		config.Credentials = personal{config.Credentials, "If your session of IAM Identity Center has expired, run: " + login}
	} else if mfa.required {
		config.Credentials = personal{config.Credentials, ""}
	}
	return config, nil
}

// retrieve returns ErrNoCredentials with advice, unless config has credentials.
func retrieve(ctx context.Context, config aws.Config) error {
	_, err := config.Credentials.Retrieve(ctx)
	switch profile := Profile(config).Profile; {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrNoCredentials, context.Cause(ctx))
	case profile == "":
		return fmt.Errorf("%w: select a profile with -profile or AWS_PROFILE (%w)", ErrNoCredentials, err)
	default:
		return fmt.Errorf("%w for the profile %s: %w", ErrNoCredentials, profile, err)
	}
}

// Profile returns the settings of the profile that config was read from. They are empty without one.
func Profile(config aws.Config) awsconfig.SharedConfig {
	for _, source := range config.ConfigSources {
		if profile, ok := source.(awsconfig.SharedConfig); ok {
			return profile
		}
	}
	return awsconfig.SharedConfig{}
}

// ssoLogin returns the command that renews the session of IAM Identity Center from which the credentials come, or "".
func ssoLogin(config aws.Config) string {
	provider, ok := config.Credentials.(aws.CredentialProviderSource)
	if !ok {
		return ""
	}
	sources := provider.ProviderSources()
	if !slices.Contains(sources, aws.CredentialSourceSSO) && !slices.Contains(sources, aws.CredentialSourceSSOLegacy) {
		return ""
	}
	profile := Profile(config)
	for profile.Source != nil {
		profile = *profile.Source
	}
	return shellquote.Command("aws", "sso", "login", "--profile", profile.Profile)
}

// personal provides credentials that only a person can renew. After a failed renewal the SDK returns the expired ones, and the
// response of AWS to those does not name the remedy.
type personal struct {
	provider aws.CredentialsProvider
	advice   string // for every error; may be empty
}

func (p personal) Retrieve(ctx context.Context) (aws.Credentials, error) {
	found, err := p.provider.Retrieve(ctx)
	switch {
	case err == nil && !found.Expired():
		return found, nil
	case err == nil:
		err = errors.New("the session has expired. " + cmp.Or(p.advice, "Run the command again, with another MFA code"))
	case p.advice != "":
		err = fmt.Errorf("%s (%w)", p.advice, err)
	}
	return aws.Credentials{}, sessionError{err}
}

type sessionError struct{ error }

func (e sessionError) Unwrap() error { return e.error }

// NeedsLogin reports whether err is about the session of a profile with MFA or IAM Identity Center. Its text then has the remedy.
func NeedsLogin(err error) bool {
	_, found := errors.AsType[sessionError](err)
	return found
}
